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
	"github.com/raftkv/raftkv/resp/spec"
)

// The types of data tiering; see package keyspace.
type (
	Tiering        = keyspace.Tiering
	ColdFiles      = cold.Files
	ColdRef        = cold.Ref
	ColdCheckpoint = cold.Checkpoint
	ColdUsage      = cold.Usage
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
		Allowed: func(short bool) bool { // a log that was written without tiering has the setting only at its end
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

// keepUpInEntry bounds the values that the running entry has brought back into memory. No command may be running.
func (m *Machine) keepUpInEntry() {
	if m.spiller != nil {
		m.spiller.KeepUpInEntry(m.keys)
	}
}

// Warm reads the cold values that p declares into the cache.
func (m *Machine) Warm(p *entry.Proposal) {
	if m.hasColdValues() {
		m.warm([]entry.Proposal{*p}, (*cold.Reads).Load)
	}
}

// warm is Warm for several proposals. It reads their values in parallel, and holds no lock meanwhile.
func (m *Machine) warm(ps []entry.Proposal, load func(*cold.Reads)) {
	if !m.hasColdValues() {
		return
	}
	r := newReader(m, nil)
	defer r.release()
	r.cold.InPlace = false
	var none entry.Proposal
	var keys []spec.KeyPos
	var undeclared []func() // the calls of Command.LooksUp, which need the declared values
	for i := range ps {
		p := &ps[i]
		for j := 0; j < len(p.Commands) && !p.System; j++ {
			c, args, err := r.finder.Resolve(p.Commands[j].Args, m.Version())
			if err != nil || !p.Atomic && !c.UsesValues(args) { // the undo log needs even an overwritten value
				continue
			}
			if r.shared == nil {
				r.enter(&none, 0)
			}
			keys, _ = spec.Keys(keys[:0], c.Spec(), args)
			for _, k := range keys {
				if space := r.shared.Keys.Space(); space.HasDB(p.DBOf(j)) {
					space.WillRead(&r.cold, p.DBOf(j), args[k.Pos])
				}
			}
			if db := p.DBOf(j); c.LooksUp != nil {
				undeclared = append(undeclared, func() { r.warmUndeclared(c, db, args, load) })
			}
		}
	}
	if r.shared != nil {
		r.leave(&none)
	}
	if !r.cold.Empty() {
		load(&r.cold)
	}
	for _, warm := range undeclared {
		warm()
	}
}

// warmUndeclared reads the cold values that a call finds by itself into the cache.
func (r *reader) warmUndeclared(c *dispatch.Command, db int, args [][]byte, load func(*cold.Reads)) {
	var none entry.Proposal
	r.enter(&none, 0)
	if space := r.shared.Keys.Space(); space.HasDB(db) {
		r.view.Reset(space, db, r.at)
		r.view.ClusterVersion, r.view.Cold = r.version(), &r.cold
		c.LooksUp(&r.view, args)
	}
	if r.leave(&none); !r.cold.Empty() {
		load(&r.cold)
	}
}

// onlyCommands reports whether p runs no script. Scripts have side effects, so they cannot run again.
func onlyCommands(p *entry.Proposal) bool {
	return !slices.ContainsFunc(p.Commands, func(c entry.Command) bool { return c.Caller != nil })
}

// coldReadsFor returns what follows the cold values of a command, or nil if it uses none.
func (r *reader) coldReadsFor(c *dispatch.Command) *cold.Reads {
	if c.Script == nil && !c.UsesValues(nil) { // no read has Overwrites, which needs the arguments
		return nil
	}
	return &r.cold
}
