package transport

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// quiesceRig is the pipeline of a leader in term 7 whose log ends at index 5.
type quiesceRig struct {
	raft.AppendPipeline
	from, to *Transport
	leads    atomic.Bool
}

// longInterval is an idle interval that never elapses in a test.
const longInterval = 1000 * time.Hour

func newQuiesceRig(t *testing.T, beat time.Duration) *quiesceRig {
	t.Helper()
	b, r := newBook(), &quiesceRig{}
	r.leads.Store(true)
	r.from = start(t, b, Identity{"node1", "X"}, "", func(n *Transport) {
		n.cfg.IdleInterval = func() time.Duration { return beat }
		n.cfg.Replicates = func(string, uint64) bool { return r.leads.Load() }
	})
	r.to = start(t, b, Identity{"node2", "X"}, "")
	r.to.Raft()
	r.from.Appending(5)
	r.AppendPipeline = pipe(t, r.from)
	return r
}

// offer passes an empty request to the pipeline, as Raft does after CommitTimeout.
func (r *quiesceRig) offer(prev, commit uint64) <-chan error {
	done := make(chan error, 1)
	go func() {
		req := &raft.AppendEntriesRequest{Term: 7, PrevLogEntry: prev, PrevLogTerm: 7, LeaderCommitIndex: commit}
		_, err := r.AppendEntries(req, new(raft.AppendEntriesResponse))
		done <- err
	}()
	return done
}

// mustSend fails the test unless an empty request is sent and answered.
func (r *quiesceRig) mustSend(t *testing.T, prev, commit uint64) {
	t.Helper()
	if err := returned(t, r.offer(prev, commit)); err != nil {
		t.Fatal(err)
	}
	if got := next(t, r).Request(); got.PrevLogEntry != prev || got.LeaderCommitIndex != commit {
		t.Fatalf("sent %+v, want commit index %d after entry %d", got, commit, prev)
	}
	p := r.AppendPipeline.(*pipeline)
	wait(t, "an empty queue", func() bool { return p.oldest() == nil })
}

// quiesce makes the pipeline quiesce, and returns a channel for the held request's result.
func (r *quiesceRig) quiesce(t *testing.T) <-chan error {
	t.Helper()
	r.mustSend(t, 5, 5)
	held := r.offer(5, 5)
	wait(t, "the pipeline quiesces", func() bool { return r.from.quiesced.count.Load() == 1 })
	return held
}

func returned(t *testing.T, done <-chan error) error {
	t.Helper()
	select {
	case err := <-done:
		return err
	case <-time.After(hangTimeout):
		t.Fatal("the request is held")
		return nil
	}
}

// A pipeline does not quiesce while the follower lacks entries or the commit index.
func TestNoQuiesceWhileFollowerLags(t *testing.T) {
	r := newQuiesceRig(t, longInterval)
	follow(t, r.to)
	for _, at := range [][2]uint64{{4, 4}, {4, 4}, {5, 4}, {5, 4}, {5, 5}} {
		r.mustSend(t, at[0], at[1])
	}
	r.from.Appending(6) // the leader's disk is slow, so Raft has not seen the entry yet
	r.mustSend(t, 5, 5)
}

func TestQuiescedPipelineWakes(t *testing.T) {
	for _, c := range []struct {
		name  string
		end   func(r *quiesceRig)
		fails bool
	}{
		{"an entry", func(r *quiesceRig) { r.from.Appending(6) }, false},
		{"the end of the term", func(r *quiesceRig) { r.leads.Store(false); r.from.Wake() }, false},
		{"the end of the follower", func(r *quiesceRig) { r.to.Close() }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newQuiesceRig(t, longInterval)
			follow(t, r.to)
			held := r.quiesce(t)
			c.end(r)
			if err := returned(t, held); (err != nil) != c.fails {
				t.Errorf("the held request returns %v", err)
			}
		})
	}
}

// A heartbeat is held until the pipeline wakes, and dropped if the term has ended by then.
func TestHeartbeatsHeldWhileQuiesced(t *testing.T) {
	for _, leads := range []bool{true, false} {
		r := newQuiesceRig(t, longInterval)
		f := follow(t, r.to)
		r.quiesce(t)
		beat := appendTo(r.from, &raft.AppendEntriesRequest{Term: 7})
		select {
		case <-beat:
			t.Fatal("heartbeat sent while quiesced")
		case <-time.After(100 * time.Millisecond):
		}
		r.leads.Store(leads)
		r.from.Wake()
		err := returned(t, beat)
		sent := isHeartbeat(f.last().(*raft.AppendEntriesRequest))
		if leads && !sent || sent == errors.Is(err, errDeposed) {
			t.Errorf("leads %v: sent %v, error %v", leads, sent, err)
		}
	}
}

// Raft gets a response every idle interval. If one is missed, its goroutines are released.
func TestIdleIntervalWhileQuiesced(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newQuiesceRig(t, time.Millisecond)
		go func() {
			for range 4 {
				rpc := <-r.to.Raft().Consumer()
				rpc.Respond(&raft.AppendEntriesResponse{Term: 7, Success: true}, nil)
			}
		}()
		r.mustSend(t, 5, 5)
		held := r.offer(5, 5)
		for answers := 1; answers < 4; {
			select {
			case <-r.Consumer():
				answers++
			case <-held: // on a busy machine a response may miss its interval
				wait(t, "the late answer", func() bool { return r.AppendPipeline.(*pipeline).oldest() == nil })
				held = r.offer(5, 5)
			case <-time.After(hangTimeout):
				t.Fatal("no request within the idle interval")
			}
		}
		if err := returned(t, held); err != nil {
			t.Error(err)
		}
	})
}
