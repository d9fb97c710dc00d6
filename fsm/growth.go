package fsm

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/importstep"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// These constants give an upper bound on the memory overhead of one argument of a write. In the
// worst case the argument becomes a new key (such a write has at least two arguments), or converts
// a short string to the long representation.
const (
	argumentOverhead = 96
	argumentSlack    = 8 // add 1/8 of the length for unused table capacity
)

// Growth returns an upper bound on how much a write would add to Bytes in the current state,
// ignoring what it frees. A command that copies a value may exceed the bound if other writes
// enlarge its source first.
func (m *Machine) Growth(db int, args [][]byte) int64 {
	n := argumentGrowth(args)
	c, err := m.status.find(args)
	if err == nil && isImportRun(c) {
		return m.importGrowth(args[6])
	}
	c, args, err = stripPrefixes(c, args, err)
	if err != nil || c.Grows == nil || !isDB(db) {
		return n
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	now := m.status.current.now
	v := m.keys.View(db, keyspace.Instant{Logged: now, Now: now})
	v.ClusterVersion = m.status.current.system.Effective()
	return n + c.Grows(v, args)
}

// TransactionGrowth is like Growth, for the most that a transaction holds at any point. It is for
// cluster versions below feature.AtomicLimits, where Apply would run only a part of a transaction that
// exceeds a limit. One that is likely to exceed its steps or MaxGrowth therefore gets no credit for
// writing a key repeatedly. maxMemory is 0 if there is no maxmemory.
func (m *Machine) TransactionGrowth(p *entry.Proposal, maxMemory int64) int64 {
	f := m.forecast(p)
	if f.steps > m.status.load().system.ScriptSteps() || maxMemory != 0 && f.peak > MaxGrowth(maxMemory) {
		return f.sum
	}
	return f.peak
}

// importGrowth is Growth for an import step.
func (m *Machine) importGrowth(step []byte) (n int64) {
	const window = 1 << 16 // commands; more than the importer puts in a step
	if !importstep.Valid(step) {
		return 0
	}
	rejected := func(cmd entry.Command) bool {
		c, err := m.status.find(cmd.Args)
		return err != nil || c.InMachine
	}
	for r := importstep.NewReader(step); r.Next(window); {
		n += m.forecast(&entry.Proposal{Commands: slices.DeleteFunc(r.Commands, rejected)}).peak
	}
	return n
}

func argumentGrowth(args [][]byte) (n int64) {
	for _, a := range args {
		n += argumentOverhead + int64(len(a)) + int64(len(a))/argumentSlack
	}
	return n
}
