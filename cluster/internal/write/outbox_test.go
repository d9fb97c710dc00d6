package write

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/fsm"
)

// Aborting a requeued entry must not wait for a reply that never comes.
func TestAbortAfterRequeue(t *testing.T) { synctest.Test(t, testAbortAfterRequeue) }

func testAbortAfterRequeue(t *testing.T) {
	o := NewOutbox(new(replica.State), fsm.New(), nil, time.Second)
	f := &Inflight{done: make(chan struct{})}
	o.inflight.Store(f)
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
