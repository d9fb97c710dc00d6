package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/leadership"
	"github.com/raftkv/raftkv/cluster/internal/ranking"
)

// trioWithBacklog starts three nodes, of which n3 needs the given number of seconds to copy as many
// large entries from n1.
func trioWithBacklog(t *testing.T, seconds, priority int) []*testNode {
	t.Helper()
	nodes := threeNodes(t)
	links := clusterWithLinks(t, nodes...)
	links[0][2].rate.Store(600 << 10)
	links[1][2].rate.Store(600 << 10) // or n2 would take over and serve n3 faster
	for range seconds {
		nodes[0].write(t, setOfSize(600<<10))
	}
	nodes[2].peers.Priority.Store(int64(priority))
	return nodes
}

func TestTransferToVoterWithBacklog(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trioWithBacklog(t, 14, 0)
		stop := watchWrites(t, nodes, "INCR n")
		var errs [2]error
		for i := range errs {
			errs[i] = nodes[1].Transfer(background(t), "n3")
		}
		time.Sleep(3 * time.Second) // simulated
		if got := stop(); got > 200*time.Millisecond {
			t.Errorf("no write for %v, want no pause", got)
		}
		for _, err := range errs {
			wantRefusal(t, "transfer", err, "n3 has not caught up", false)
		}
		eventually(t, "the transfer succeeds once n3 has caught up", func() bool { return nodes[1].Transfer(background(t), "n3") == nil })
	})
}

func TestPriorityWaitsForBacklog(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trioWithBacklog(t, 20, 10)
		stop := watchWrites(t, nodes, "INCR n")
		time.Sleep(15 * time.Second) // simulated
		eventually(t, "n3 leads", func() bool { return leaderOf(t, nodes) == nodes[2] })
		if got := stop(); got > 300*time.Millisecond {
			t.Errorf("no write for %v, want no pause", got)
		}
	})
}

// A shutdown, a full disk, a wrong clock and divergence choose their successor in the same way.
func TestSuccessorHasNoBacklog(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trioWithBacklog(t, 3, 10)
		if got := nodes[0].transferer.Successor(background(t)); got != "n2" {
			t.Errorf("the best successor is %q, want n2", got)
		}
		_, err := nodes[0].StepDown(background(t))
		must(t, err)
		if got := leaderOf(t, nodes); got != nodes[1] {
			t.Errorf("%s leads, want n2", got.cfg.NodeID)
		}
	})
}

// The target has the whole log, but then hears nothing from the leader.
func TestTransferToSilentVoterBacksOff(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := threeNodes(t)
		links := clusterWithLinks(t, nodes...)
		settle(t, nodes...)
		time.Sleep(time.Second) // simulated
		links[0][2].maxSize.Store(1)
		ended := make(chan error, 1)
		go func() { ended <- nodes[0].transferer.TransferTo(background(t), "n3") }()
		time.Sleep(time.Millisecond)
		stop := watchWrites(t, nodes, "INCR n")
		if <-ended == nil {
			t.Error("the transfer reported success")
		}
		time.Sleep(200 * time.Millisecond)
		if !nodes[0].transferer.Lags("n3", nodes[1].peers.Progress()) {
			t.Error("n3 is a first choice right after a failed transfer")
		}
		time.Sleep(3 * time.Second)
		if got := stop(); got > 1500*time.Millisecond {
			t.Errorf("no write for %v, want at most 1.5 s", got)
		}
	})
}

// scriptedSurveys reports the given qualities of the link between n2 and n3, and then repeats the last one.
type scriptedSurveys struct {
	leadership.Surveyor
	links []ranking.Link
}

func (s *scriptedSurveys) Survey(ctx context.Context) ranking.View {
	view := s.Poll(ctx)
	if view.Links.Set("n2", "n3", s.links[0]); len(s.links) > 1 {
		s.links = s.links[1:]
	}
	return view
}

// A slow link can seem fair once the probes have congested it.
func TestTransferAfterBadLink(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		settle(t, nodes...)
		surveys := &scriptedSurveys{Surveyor: nodes[0].surveyor}
		nodes[0].transferer.Surveyor = surveys
		for i, tt := range []struct {
			links   []ranking.Link
			refused bool
		}{
			{[]ranking.Link{ranking.Fair}, false},
			{[]ranking.Link{ranking.Bad, ranking.Fair}, true},
			{[]ranking.Link{ranking.Fair}, true},
			{[]ranking.Link{ranking.Fair, ranking.Good}, false},
		} {
			surveys.links = tt.links
			if err := nodes[0].Transfer(background(t), "n3"); tt.refused {
				wantRefusal(t, "transfer", err, "n3 has a bad link", false)
			} else if err != nil {
				t.Fatalf("transfer %d: %v", i, err)
			}
			must(t, nodes[0].Transfer(background(t), "n1"))
		}
	})
}
