package write

import (
	"bytes"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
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

// Unless its outcome is unknown, a failed proposal's memory returns to the client. A stuck applier must not read from it.
func TestAbandonedChunkKeepsItsBytes(t *testing.T) {
	o := NewOutbox(new(replica.State), fsm.New(), nil, time.Second)
	o.Queue = batch.New(maxStartedBytes, func() int { return MaxLarge }, nil)
	value := bytes.Repeat([]byte("v"), 4*ChunkSize)
	var outcome error
	ps := []api.Proposal{{Done: func(_ []byte, err error) { outcome = err }}}
	ps[0].Commands = []entry.Command{{Args: [][]byte{[]byte("SET"), []byte("k"), value}}}
	o.Queue.Add(ps, time.Now().Add(time.Hour))
	it := o.Queue.Take(maxEntryBytes)[0]
	chunks := chunk.Split(&it.Proposal.Proposal, 1, feature.Newest)
	chunks.Next(ChunkSize)
	chunks.Advance()
	second := chunks.Next(ChunkSize) // a slice of value
	f := &Inflight{partial: it, done: make(chan struct{})}
	f.batch = entry.Batch{Version: feature.Newest, ID: 1, Proposals: []entry.Proposal{second.Proposal()}}
	f.data = entry.Append(nil, &f.batch)
	o.add(f)

	b, claimed, err := o.Claim(&raft.Log{Data: f.data}, new(entry.Decoder))
	if claimed != f || err != nil {
		t.Fatalf("Claim: got %p, %v; want %p", claimed, err, f)
	}
	if o.abandonApplying(); !errors.Is(outcome, api.ErrNoLeader) {
		t.Errorf("got outcome %v, want %v", outcome, api.ErrNoLeader)
	}
	if clear(value); !bytes.Equal(entry.Append(nil, b), f.data) {
		t.Error("the applier's batch differs from the log entry")
	}
}
