package fsm

import (
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/machine/spill"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// The sizes of the values that may go cold as a whole.
const (
	MinColdSize = cold.MinSize
	MaxColdSize = cold.MaxSize
)

// SetScratch is SetTiering for the Machine of a tool. It spills even without the cluster setting system.ColdValues, which
// only bounds the time and memory of an entry on a node that serves clients. The state is the same either way. t may be nil.
// If t.Heap is also a LoadGuard, m uses it as such.
func (m *Machine) SetScratch(t *Tiering) {
	if t != nil {
		m.scratch = true
		m.SetTiering(t)
		m.load.guard, _ = t.Heap.(LoadGuard)
	}
}

// NewScratch returns an empty Machine on which SetScratch has been called.
func NewScratch(t *Tiering) *Machine {
	m := New()
	m.SetScratch(t)
	return m
}

// spillerFor returns a function that keeps keys within m's budget while the caller fills it. Only the caller may use keys.
func (m *Machine) spillerFor(keys *keyspace.Space) (keepUp func()) {
	if m.tiering == nil {
		return func() {}
	}
	keys.EnableTiering(m.tiering)
	use := func(f func(*keyspace.Space)) { f(keys) }
	s := spill.New(spill.Keys{Read: use, Write: use, Allowed: func(bool) bool { return true }}, m.tiering)
	return func() {
		s.Publish(keys)
		s.KeepUp()
	}
}
