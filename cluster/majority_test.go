package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/transport"
)

// writeNoise stores the given number of values of 256 KiB that do not compress.
func (tn *testNode) writeNoise(t *testing.T, values int) {
	t.Helper()
	for i := range values {
		value := make([]byte, 256<<10)
		rand.NewChaCha8([32]byte{byte(i)}).Read(value)
		_, err := tn.do(0, [][]byte{[]byte("SET"), fmt.Append(nil, "noise", i), value})
		must(t, err)
	}
}

// needsSnapshot starts three voters, of which n3 is stopped and lacks entries that the others have compacted.
func needsSnapshot(t *testing.T) ([]*testNode, badLinks) {
	t.Helper()
	nodes := threeNodes(t)
	links := clusterWithLinks(t, nodes...)
	settle(t, nodes...)
	nodes[2].stop(t)
	nodes[0].writeNoise(t, 4)
	settle(t, nodes[:2]...)
	must(t, nodes[0].Snapshot(background(t)))
	must(t, nodes[1].Snapshot(background(t)))
	return nodes, links
}

// cut makes a link lose everything.
func (l *badLink) cut() { l.maxSize.Store(1) }

// limitInto makes all links to a node lose large writes, so that no other leader would serve it better.
func (links badLinks) limitInto(node int, size int64) {
	for from := range links {
		links[from][node].maxSize.Store(size)
	}
}

// throttleInto is like limitInto for the links' rate.
func (links badLinks) throttleInto(node int, rate int64) {
	for from := range links {
		links[from][node].rate.Store(rate)
	}
}

// wantWithin waits for a condition, which must hold within limit of simulated time.
func wantWithin(t *testing.T, limit time.Duration, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(limit); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not within %v: %s", limit, what)
		}
	}
}

func anyServes(nodes []*testNode) func() bool {
	return func() bool {
		return slices.ContainsFunc(nodes, func(tn *testNode) bool { _, ok := tn.leadership.Serving(); return ok })
	}
}

// preventTakeovers makes all probes of the nodes time out, so that only the leader itself can end its term.
func preventTakeovers(nodes []*testNode) {
	for _, tn := range nodes {
		tn.trans.Handle(rpc.KindEcho, false, func(ctx context.Context, _ transport.Peer, _ []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
	}
}

func TestStalledLeaderFindsMajority(t *testing.T) {
	for name, fault := range map[string]func([]*testNode, badLinks){
		"a voter has a later term": func(nodes []*testNode, _ badLinks) {
			nodes[2].misreport(func(p *peer.Progress) { p.Term += 5 })
		},
		"the leader cannot reach a voter": func(_ []*testNode, links badLinks) { links[0][2].cut() },
	} {
		t.Run(name, simulated(func(t *testing.T) {
			nodes := threeNodes(t)
			links := clusterWithLinks(t, nodes...)
			preventTakeovers(nodes)
			links.limitPackets(0, 1400)
			fault(nodes, links)
			go nodes[0].do(0, words(setOfSize(1500)))
			wantWithin(t, 6*time.Second, "another node leads", anyServes(nodes[1:]))
		}))
	}
}

func TestStalledSnapshotIsNoProgress(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, links := needsSnapshot(t)
		links.limitInto(2, 1400)
		nodes[2].run(t, "n3")
		wantWithin(t, 3*time.Second, "n3 is stuck", func() bool { return len(nodes[0].Local().Commits.Stuck) == 1 })
	})
}

func TestBacklogCrossesSlowLink(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := threeNodes(t)
		links := clusterWithLinks(t, nodes...)
		term := termOf(nodes[0])
		nodes[2].stop(t)
		links.throttleInto(2, 50<<10)
		nodes[0].writeNoise(t, 6)
		nodes[2].run(t, "n3")
		wantWithin(t, 45*time.Second, "n3 catches up", func() bool { return nodes[2].lastIndex() == nodes[0].lastIndex() })
		if got := termOf(nodes[0]); got != term {
			t.Errorf("term %d, want %d", got, term)
		}
	})
}

func TestDeleteWhileFullFollowerNeedsSnapshot(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, links := needsSnapshot(t)
		links.throttleInto(2, 20<<10)
		defer links.throttleInto(2, 0)
		nodes[2].run(t, "n3")
		nodes[2].misreport(func(p *peer.Progress) { p.Short, p.DiskFull, p.DeleteAllowance = true, true, 1<<20 })
		time.Sleep(time.Second) // simulated
		nodes[1].stop(t)
		start := time.Now()
		_, err := nodes[0].do(0, words("DEL k"))
		if took := time.Since(start); took > fullDiskBound || !errors.Is(err, api.ErrDiskFull) && !errors.Is(err, api.ErrUnknownNoSpace) {
			t.Errorf("DEL: %v after %v, want a full disk within %v", err, took, fullDiskBound)
		}
	})
}

// A voter that is applying a slow entry may not answer for long, so the candidate's election timeout runs.
func TestCandidateGivesUpOnBusyVoters(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := threeNodes(t)
		clusterWithLinks(t, nodes...)
		settle(t, nodes...)
		nodes[0].trans.Mute(true)
		nodes[0].state.Raft.Load().Stop()
		nodes[1].misreport(func(p *peer.Progress) { p.Busy = true })
		log, err := nodes[1].trans.HoldLog(background(t))
		must(t, err)
		defer log.Release()
		candidate := nodes[2]
		candidate.trans.Campaign(background(t), func() bool { return true })
		wantWithin(t, time.Second, "n3 waits for votes", candidate.elector.Ballot.InProgress)
		wantWithin(t, time.Second, "n3 stops waiting", func() bool { return !candidate.elector.Ballot.InProgress() })
	})
}

// Depending on how long the follower has been silent, the leader waits for a response or for a handshake.
func TestStopDoesNotWaitForSilentFollower(t *testing.T) {
	for _, silence := range []time.Duration{time.Second, 12 * time.Second, 25 * time.Second} {
		t.Run(silence.String(), simulated(func(t *testing.T) {
			nodes := threeNodes(t)
			clusterWithLinks(t, nodes...).limitInto(2, 1)
			nodes[0].write(t, "SET k v")
			time.Sleep(silence)
			began := time.Now()
			nodes[0].stop(t)
			if took := time.Since(began); took > 500*time.Millisecond {
				t.Errorf("Stop took %v, want at most 500ms", took)
			}
		}))
	}
}
