package write

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// Aborting a requeued entry must not wait for a reply that never comes.
func TestAbortAfterRequeue(t *testing.T) { synctest.Test(t, testAbortAfterRequeue) }

func testAbortAfterRequeue(t *testing.T) {
	o := NewOutbox(new(replica.State), fsm.New(), nil, time.Second)
	f := &Inflight{done: make(chan struct{})}
	o.add(f)
	o.requeue(f)
	ended := make(chan struct{})
	go func() {
		o.abort(f, api.ErrUnknownOutcome)
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(5 * time.Second):
		t.Fatal("abort blocks forever")
	}
}

// A canceled freeze must not let a connection's next proposal overtake the one that was refused.
func TestUnservedCommandStopsItsConnection(t *testing.T) {
	o := NewOutbox(new(replica.State), fsm.New(), nil, time.Second)
	o.Queue = batch.New(maxStartedBytes, func() int { return MaxCommand }, nil)
	ps, errs := make([]api.Proposal, 3), make([]error, 3)
	for i := range ps {
		ps[i].Commands, ps[i].Done = make([]entry.Command, 1), func(_ []byte, err error) { errs[i] = err }
	}
	o.Queue.AddAll([][]api.Proposal{ps[:2], ps[2:]}, time.Now().Add(time.Hour))
	first := o.Queue.Take(1)
	first[0].Commands[0].Unserved = true
	o.reply(&Inflight{items: first, Writers: make([]*resp.Writer, 1)}, entry.Cut{})
	if next := o.Queue.Take(maxEntryBytes); len(next) != 1 || errs[0] != nil || !errors.Is(errs[1], api.ErrOutdated) {
		t.Errorf("got %d proposals and errors %v, want only the other connection's proposal", len(next), errs)
	}
}
