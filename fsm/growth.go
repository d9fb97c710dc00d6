package fsm

import (
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// Upper bounds on the overhead of one argument of a write. The argument may become a key (such a
// write has at least two arguments), or turn a short string into a long one.
const (
	argumentCost  = 96
	argumentSlack = 8 // tables are not full, so add 1/8 of the length
)

// Growth returns an upper bound on how much a write would add to Bytes in the current state,
// ignoring what it frees. If other writes run first, a copy may be larger by what they add to its
// source.
func (m *Machine) Growth(db int, args [][]byte) int64 {
	n := int64(0)
	for _, a := range args {
		n += argumentCost + int64(len(a)) + int64(len(a))/argumentSlack
	}
	c, err := m.status.find(args)
	if err == nil && isImportRun(c) {
		return importGrowth(m, args[6])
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
