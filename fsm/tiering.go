package fsm

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/internal/machine/spill"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/system"
)

// The types of data tiering; see package keyspace.
type (
	Tiering        = keyspace.Tiering
	ColdFiles      = cold.Files
	ColdRef        = cold.Ref
	ColdCheckpoint = cold.Checkpoint
	ColdUsage      = cold.Usage
	ColdHold       = cold.Hold
	TieringStats   = spill.Stats
)

// SetTiering lets m keep values on disk. It must be called before m is used. Apply alone keeps the memory bounded, and
// Spiller does that work in the background.
func (m *Machine) SetTiering(t *Tiering) {
	m.tiering = t
	m.keys.EnableTiering(t)
	m.spiller = spill.New(spill.Keys{
		Read: func(f func(*keyspace.Space)) {
			m.mu.RLock()
			defer m.mu.RUnlock()
			f(m.keys)
		},
		Write: func(f func(*keyspace.Space)) {
			m.mu.Lock()
			defer m.mu.Unlock()
			f(m.keys)
		},
		// A log that was written without tiering enables ColdValues only at its end. So a node that is short of memory
		// may spill without the setting.
		Allowed: func(short bool) bool {
			return m.scratch || m.Setting(system.ColdValues) != 0 || short && m.Version() >= feature.ColdValues
		},
	}, t)
}

// NewEmpty returns an empty Machine with the same tiering and LoadGuard, whose state is meant to replace that of m.
func (m *Machine) NewEmpty() *Machine {
	fresh := newMachine(m.types, m.commands)
	fresh.SetLoadGuard(m.load.guard)
	if m.tiering != nil {
		fresh.SetTiering(m.tiering)
	}
	return fresh
}

// Spiller returns what makes values cold and reclaims disk space, or nil without tiering.
func (m *Machine) Spiller() *spill.Spiller { return m.spiller }

// TieringStats describes this node's cold values. It never waits for Apply.
func (m *Machine) TieringStats() TieringStats {
	if m.spiller == nil {
		return TieringStats{}
	}
	return m.spiller.Stats()
}

// ColdBytes returns the part of Bytes that is not in memory. It never waits for Apply.
func (m *Machine) ColdBytes() int64 {
	if m.spiller == nil {
		return 0
	}
	return m.spiller.ColdBytes()
}

// HotBytes returns the rest of Bytes.
func (m *Machine) HotBytes() int64 { return max(m.Bytes()-m.ColdBytes(), 0) }

func (m *Machine) hasColdValues() bool { return m.spiller != nil && m.spiller.ColdKeys() > 0 }

// keepUpInEntry limits the memory of the cold values that the running entry has loaded, by spilling them again if
// necessary. No command may be running.
func (m *Machine) keepUpInEntry() {
	if m.spiller != nil {
		m.spiller.KeepUpInEntry(m.keys)
	}
}

// onlyCommands reports whether p runs no script. Scripts have side effects, so they cannot run again.
func onlyCommands(p *entry.Proposal) bool {
	return !slices.ContainsFunc(p.Commands, func(c entry.Command) bool { return c.Caller != nil })
}

// coldReadsFor returns the cold.Reads that tracks the cold values of a command, or nil if the command uses no values.
func (r *reader) coldReadsFor(c *dispatch.Command) *cold.Reads {
	if c.Script == nil && !c.UsesValues(nil) { // no read has Overwrites, which needs the arguments
		return nil
	}
	return &r.cold
}
