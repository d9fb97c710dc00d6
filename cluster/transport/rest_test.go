package transport

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// resting is a pipeline of a leader of term 7, whose log ends at 5.
type resting struct {
	raft.AppendPipeline
	from, to *Transport
	leads    atomic.Bool
}

// noBeat is a beat that no test waits for.
const noBeat = 1000 * time.Hour

func newResting(t *testing.T, beat time.Duration) *resting {
	t.Helper()
	b, r := newBook(), &resting{}
	r.leads.Store(true)
	r.from = start(t, b, Identity{"node1", "X"}, "", func(n *Transport) {
		n.cfg.Beat = func() time.Duration { return beat }
		n.cfg.Replicates = func(string, uint64) bool { return r.leads.Load() }
	})
	r.to = start(t, b, Identity{"node2", "X"}, "")
	r.to.Raft()
	r.from.Appending(5)
	r.AppendPipeline = pipe(t, r.from)
	return r
}

// offer hands the pipeline an empty request, as the library does after CommitTimeout.
func (r *resting) offer(prev, commit uint64) <-chan error {
	done := make(chan error, 1)
	go func() {
		req := &raft.AppendEntriesRequest{Term: 7, PrevLogEntry: prev, PrevLogTerm: 7, LeaderCommitIndex: commit}
		_, err := r.AppendEntries(req, new(raft.AppendEntriesResponse))
		done <- err
	}()
	return done
}

// tell fails unless an empty request is sent and answered.
func (r *resting) tell(t *testing.T, prev, commit uint64) {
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

// rest brings the pipeline to rest, and returns the result of the request that is held.
func (r *resting) rest(t *testing.T) <-chan error {
	t.Helper()
	r.tell(t, 5, 5)
	held := r.offer(5, 5)
	wait(t, "a rest", func() bool { return r.from.rests.count.Load() == 1 })
	return held
}

func returned(t *testing.T, done <-chan error) error {
	t.Helper()
	select {
	case err := <-done:
		return err
	case <-time.After(never):
		t.Fatal("the request is held")
		return nil
	}
}

// Nothing is held while the follower lacks entries or the commit index.
func TestNoRestWhileThereIsNews(t *testing.T) {
	r := newResting(t, noBeat)
	follow(t, r.to)
	for _, at := range [][2]uint64{{4, 4}, {4, 4}, {5, 4}, {5, 4}, {5, 5}} {
		r.tell(t, at[0], at[1])
	}
	r.from.Appending(6) // the leader's disk is slow, so the library does not know the entry yet
	r.tell(t, 5, 5)
}

func TestWhatEndsARest(t *testing.T) {
	for _, c := range []struct {
		name  string
		end   func(r *resting)
		fails bool
	}{
		{"an entry", func(r *resting) { r.from.Appending(6) }, false},
		{"the end of the term", func(r *resting) { r.leads.Store(false); r.from.Rouse() }, false},
		{"the end of the follower", func(r *resting) { r.to.Close() }, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newResting(t, noBeat)
			follow(t, r.to)
			held := r.rest(t)
			c.end(r)
			if err := returned(t, held); (err != nil) != c.fails {
				t.Errorf("the held request returns %v", err)
			}
		})
	}
}

// During a handover the library waits for requests that tell nothing new.
func TestNoRestWhileKeptAwake(t *testing.T) {
	r := newResting(t, noBeat)
	follow(t, r.to)
	held := r.rest(t)
	release := r.from.KeepAwake()
	if err := returned(t, held); err != nil {
		t.Fatal(err)
	}
	r.tell(t, 5, 5)
	release()
	r.offer(5, 5)
	wait(t, "a rest", func() bool { return r.from.rests.count.Load() == 1 })
	r.from.Rouse()
}

// A heartbeat waits for the end of the rest. It is not sent if the term has ended by then.
func TestHeartbeatsAtRest(t *testing.T) {
	for _, leads := range []bool{true, false} {
		r := newResting(t, noBeat)
		f := follow(t, r.to)
		r.rest(t)
		beat := appendTo(r.from, &raft.AppendEntriesRequest{Term: 7})
		select {
		case <-beat:
			t.Fatal("a heartbeat is sent at rest")
		case <-time.After(100 * time.Millisecond):
		}
		r.leads.Store(leads)
		r.from.Rouse()
		err := returned(t, beat)
		sent := isHeartbeat(f.last().(*raft.AppendEntriesRequest))
		if leads && !sent || sent == errors.Is(err, errDeposed) {
			t.Errorf("leads %v: sent %v, error %v", leads, sent, err)
		}
	}
}

// The library gets an answer at each beat. If none comes, it gets its goroutines back.
func TestBeatsAtRest(t *testing.T) {
	simulate(t, func(t *testing.T) {
		r := newResting(t, time.Millisecond)
		go func() {
			for range 4 {
				rpc := <-r.to.Raft().Consumer()
				rpc.Respond(&raft.AppendEntriesResponse{Term: 7, Success: true}, nil)
			}
		}()
		r.tell(t, 5, 5)
		held := r.offer(5, 5)
		for answers := 1; answers < 4; {
			select {
			case <-r.Consumer():
				answers++
			case <-held: // on a busy machine an answer may miss its beat
				wait(t, "the late answer", func() bool { return r.AppendPipeline.(*pipeline).oldest() == nil })
				held = r.offer(5, 5)
			case <-time.After(never):
				t.Fatal("no request at the beat")
			}
		}
		if err := returned(t, held); err != nil {
			t.Error(err)
		}
	})
}
