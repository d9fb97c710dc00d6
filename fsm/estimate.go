package fsm

import (
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/machine/budget"
	"github.com/raftkv/raftkv/fsm/internal/machine/forecast"
	"github.com/raftkv/raftkv/fsm/internal/machine/ingest"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp/spec"
)

// MaxGrowth returns how many bytes one command, script or transaction may add to the keyspace,
// given a non-zero maxmemory.
func MaxGrowth(maxMemory int64) int64 { return budget.MaxGrowth(maxMemory) }

// Growth returns an upper bound on how much a write would add to Bytes in the current state,
// ignoring what it frees. A command that copies a value may exceed the bound if other writes
// enlarge its source first.
func (m *Machine) Growth(db int, args [][]byte) int64 {
	n := forecast.Arguments(args)
	c, args, err := m.resolve(args)
	switch {
	case err == nil && ingest.IsRun(c):
		return m.forecastSource().ImportStep(args[6])
	case err != nil || c.Grows == nil || !keyspace.IsDBNumber(db):
		return n
	}
	m.warmCommand(db, args)
	m.mu.RLock()
	defer m.mu.RUnlock()
	return n + c.Grows(m.view(db), args)
}

// TransactionGrowth is like Growth, for the most that a transaction holds at any point. It is for
// cluster versions below feature.AtomicLimits, where Apply would run only a part of a transaction that
// exceeds a limit. maxMemory is 0 if there is no maxmemory.
func (m *Machine) TransactionGrowth(p *entry.Proposal, maxMemory int64) int64 {
	return m.forecastSource().Transaction(p, m.status.load().system.ScriptSteps(), maxMemory)
}

func (m *Machine) forecastSource() forecast.Source {
	return forecast.Source{Resolve: m.resolve, Growth: m.Growth, SizeOf: m.sizeOf}
}

func (m *Machine) sizeOf(db int, key []byte) int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if e, ok := m.view(db).Peek(key); ok {
		return int64(e.Size())
	}
	return 0
}

// ReplySize roughly estimates how many bytes a command adds to the replies of a transaction's reads: for
// a read its own reply, and for a write the values that it may move to another key.
func (m *Machine) ReplySize(db int, args [][]byte) int64 {
	c, args, err := m.resolve(args)
	if err != nil || !keyspace.IsDBNumber(db) {
		return 0
	}
	if c.Group != spec.String { // the size of a string is known without its value
		m.warmCommand(db, args)
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := m.view(db)
	if c.Read != nil && v.ChargesForCold() && c.UsesValues(args) { // even a short reply may need the whole value from disk
		return max(c.ReplySize(v, args), c.ColdBytes(v, args))
	}
	return c.ReplySize(v, args)
}

// view returns a view of db at log time. The caller must hold mu.
func (m *Machine) view(db int) *keyspace.View {
	s := m.status.load()
	v := m.keys.View(db, keyspace.Instant{Logged: s.now, Now: s.now})
	v.ClusterVersion = s.system.Effective()
	return v
}
