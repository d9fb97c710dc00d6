package fsm

import (
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/machine/readlock"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
)

// A PinnedState is the state after one log entry, for code that derives node-local data from it. It is safe for concurrent
// use. Like a read, it delays the next entry briefly and then pins memory, so it must be closed soon.
type PinnedState struct {
	Keys   *keyspace.Space // read-only
	System *system.State
	Index  uint64 // of the entry
	Now    int64  // log time

	m      *Machine
	shared *readlock.View[readState]
}

// PinState returns the current state. It calls atPin, which must be fast and may be nil, before any later entry is
// applied. The Watcher has then been notified of exactly the changes that the PinnedState includes, and is not running.
func (m *Machine) PinState(atPin func(*PinnedState)) *PinnedState {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := m.newPinnedState(m.mu.Enter(m.keys, m.readState()))
	if atPin != nil {
		atPin(v)
	}
	return v
}

// PinTransaction returns the state just after a transaction, without the rest of its entry. Only the Between of the
// transaction's proposal may call it. The rest of the entry may wait for the result to be closed, so its user must not
// wait for the transaction's reply first.
func (m *Machine) PinTransaction() *PinnedState {
	a, state := m.applying, m.readState()
	after := *state.published
	after.at, after.now, after.system, state.published = a.at, a.now, a.system, &after
	m.prefetch.Drop()
	m.prefetch.Keys.ExpectMember(m.keys, -1)
	a.txn = nil // it may refer to a prefetched key
	return m.newPinnedState(m.mu.EnterOvertaken(m.keys, state))
}

func (m *Machine) newPinnedState(shared *readlock.View[readState]) *PinnedState {
	s := shared.State.published
	return &PinnedState{Keys: shared.Keys.Space(), System: s.system, Index: s.at.Index, Now: s.now, m: m, shared: shared}
}

// Read is like Machine.Read for the state of v. It ignores the watches of p.
func (v *PinnedState) Read(p *entry.Proposal, now int64, w *resp.Writer) error {
	r := newReader(v.m, w)
	defer r.release()
	r.given, r.mustBeShort = v.shared, false
	r.hasCold, r.cold.InPlace = v.m.hasColdValues(), true
	return r.run(p, now)
}

// StallsApply reports whether an entry is waiting because reads and PinnedStates pin too much memory.
func (v *PinnedState) StallsApply() bool { return v.m.mu.Stalled() }

// Close releases v. Call it once.
func (v *PinnedState) Close() {
	v.m.mu.Leave(v.shared)
	v.Keys, v.shared = nil, nil // a closed state must not keep the data alive
}

// NewMeter returns a Meter for the working memory of a read.
func (m *Machine) NewMeter() *workmem.Meter { return &workmem.Meter{Heap: m.pressure.Heap} }

// SetWatcher sets the Watcher of this keyspace and of those that replace it, or removes it if w is nil.
func (m *Machine) SetWatcher(w keyspace.Watcher) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.Watcher = w
	m.keys.SetWatcher(w)
}

// OnCatalog sets the function that is called after each change to the index definitions, and now if there are any.
// fn must not block or call the Machine.
func (m *Machine) OnCatalog(fn func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.observers.OnCatalog = fn; m.keys.Catalog() != nil {
		fn()
	}
}

// OnUnload sets the function that frees what was derived from the data, when Reload has dropped it. No PinnedState is
// open then, and the Watcher is notified before the next one opens. fn must not block or call the Machine.
func (m *Machine) OnUnload(fn func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.observers.OnUnload = fn
}

// BeginLongRead waits until the ReadScheduler admits a read that takes milliseconds. The caller holds no PinnedState.
func (m *Machine) BeginLongRead() (end func()) {
	s := m.mu.Scheduler
	if s == nil {
		return func() {}
	}
	s.BeginLong()
	return s.EndLong
}
