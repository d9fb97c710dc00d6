package fsm

import (
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// Captures represents the reads that are blocked on a follower, which the leader does not know. Apply runs each right
// after the command that gives it data, as Redis does, because the next command may delete that data. Its methods run
// under the Machine's lock, and must not call the Machine.
type Captures interface {
	// BeginEntry reports whether any read is waiting. If none is, the entry does not call Serve.
	BeginEntry() (waiting bool)
	// Serve calls run for the reads that wait for a key.
	Serve(signal Signal, run ReadFunc)
}

// A ReadFunc runs a read, and stops once the reply exceeds maxBytes, which must be positive. The reply is nil if it is
// too long, or if there is none yet.
type ReadFunc func(r *BlockedRead, maxBytes int) (reply []byte, tooLong bool)

// A BlockedRead is a blocking command that consumes nothing. Its fields must not be modified.
type BlockedRead struct {
	Wait
	DB int

	proposal entry.Proposal
	proto    int
}

// SetCaptures makes Apply serve the reads of c.
func (m *Machine) SetCaptures(c Captures) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.captures = c
}

// NewBlockedRead returns the read in p, whose arguments Await has resolved.
func (m *Machine) NewBlockedRead(p *entry.Proposal, proto int) *BlockedRead {
	args := p.Commands[0].Args
	w, _ := m.waitFor(m.status.load(), args)
	return &BlockedRead{w, p.DB, entry.Proposal{DB: p.DB, Commands: []entry.Command{{Args: args, Read: true}}}, proto}
}

// beginCaptures collects the entry's signals if a read is waiting for one.
func (a *applier) beginCaptures() {
	if m := a.m; m.captures != nil && m.captures.BeginEntry() {
		m.keys.SetSignals(m.observers.Signals())
		a.capture = a.runCaptured
	}
}

// serveCaptures passes on the signals since the last call. a.capture must be set.
func (a *applier) serveCaptures() {
	signals, client := a.m.observers.Signals().List(), a.m.observers.Client()
	for _, signal := range signals[a.capturedSignals:] {
		a.m.captures.Serve(signal, a.capture)
	}
	a.capturedSignals = len(signals)
	a.m.observers.SetClient(client)
}

// runCaptured is a ReadFunc. A read that fails has no reply, so that its client runs it later.
func (a *applier) runCaptured(r *BlockedRead, maxBytes int) (reply []byte, tooLong bool) {
	if !a.MayRetry(&r.proposal, &r.Wait) {
		return nil, false
	}
	for i := range r.Keys {
		if r.Serves(&a.Txn(r.DB).View, i) > 0 {
			w := resp.NewWriter(r.proto, nil)
			w.Limit(maxBytes)
			if empty := a.Retry(&r.proposal, w); empty || w.Over() || w.Bytes()[0] == '-' {
				return nil, w.Over()
			}
			return w.Bytes(), false
		}
	}
	return nil, false
}
