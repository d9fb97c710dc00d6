package fsm

import (
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// WithCandidates calls fn under the read lock. fn must not retain keys or call the Machine.
func (m *Machine) WithCandidates(fn func(*evict.Candidates)) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.status.load()
	fn(evict.NewCandidates(m.keys, m.commands, s.system.Shards(), s.now))
}

// BytesBeforeEviction returns Bytes plus the bytes evicted to meet memory budgets since this
// process started. The difference across an entry is therefore the growth caused by its commands.
func (m *Machine) BytesBeforeEviction() int64 {
	s := m.status.load()
	return s.bytes + s.evictedBytes
}

// Usage holds the IDLETIME and FREQ options of RESTORE.
type Usage = keyspace.Usage

// An AccessTracker keeps a node's key access statistics. Apply and reads call its methods
// concurrently. They must not block or call the Machine.
type AccessTracker interface {
	keyspace.AccessStats
	keyspace.AccessLog
	// Applied reports the latest key version after each entry and each restored snapshot.
	Applied(version uint64)
}

// TrackAccess sets the source of the idle times and access frequencies that reads report.
func (m *Machine) TrackAccess(t AccessTracker) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.access = t
	m.keys.SetAccessLog(t)
	t.Applied(m.keys.Counter())
}

// evict applies an EVICT command. In an entry with a memory budget, the commands have already evicted what
// they needed, so it evicts only as many of the remaining victims as maxmemory requires.
func (a *applier) evict(victims evict.Queue) {
	if a.budget.MaxMemory() > 0 {
		a.budget.Evict(a)
		return
	}
	for !victims.Empty() {
		a.evictKey(victims.Pop())
	}
}

// EvictTo implements budget.Reclaimer. Below feature.KeptCopies, Reclaim does nothing, and some garbage is
// purged in place of each victim instead.
func (a *applier) EvictTo(size int64) (unfinished bool) {
	m := a.m
	before := m.keys.Bytes()
	a.system, unfinished = m.group.Reclaim(a.system, size)
	client := m.observers.Client()
	m.observers.SetClient(0) // eviction is not the client's own write, so NOLOOP must not suppress its invalidation
	for !unfinished && m.keys.Bytes() > size && !a.victims.Empty() {
		if v := a.victims.Pop(); !m.group.PurgeVictim() {
			a.evictKey(v)
		}
	}
	m.observers.SetClient(client)
	m.evictedBytes += before - m.keys.Bytes()
	return unfinished
}

// DropArriving implements budget.Reclaimer.
func (a *applier) DropArriving(size int64) (unfinished bool) {
	before := a.m.keys.Bytes()
	a.system, unfinished = a.m.group.DropArriving(a.system, size)
	a.m.evictedBytes += before - a.m.keys.Bytes()
	return unfinished
}

func (a *applier) evictKey(v evict.Victim) {
	if evict.Allowed(a.system.Shards(), v.Key) && a.Txn(v.DB).Evict(v.Key, v.Version) {
		a.m.evicted++
	}
}
