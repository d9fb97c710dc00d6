package fsm

import (
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// How much a write can add to Bytes for each argument, besides the argument's own bytes
// and a part of those. The argument may be a key, with all that a key costs (such a write
// has at least two arguments), or turn a short string into a long one.
const (
	argumentCost = 96
	argumentPart = 8 // an eighth more than its bytes, because tables are not full
)

// Growth returns how many bytes a write can add to Bytes if it runs in the current state.
// It does not subtract what the write may free. If other writes run first, a copy may
// grow by what they add to its source.
func (m *Machine) Growth(db int, args [][]byte) int64 {
	n := int64(0)
	for _, a := range args {
		n += argumentCost + int64(len(a)) + int64(len(a))/argumentPart
	}
	c, err := m.find(args)
	if err == nil && isRun(c) {
		return m.workGrowth(args[6])
	}
	c, args, err = bare(c, args, err)
	if err != nil || c.Grows == nil || !isDB(db) {
		return n
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	now := m.shown.now
	v := m.keys.View(db, keyspace.Instant{Logged: now, Now: now})
	v.ClusterVersion = m.shown.system.Effective()
	return n + c.Grows(v, args)
}
