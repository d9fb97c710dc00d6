package fsm

import "github.com/raftkv/raftkv/fsm/keyspace"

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
	n := int64(0)
	for _, a := range args {
		n += argumentOverhead + int64(len(a)) + int64(len(a))/argumentSlack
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
