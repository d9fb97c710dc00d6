// Package eviction chooses the keys that the leader evicts under maxmemory-policy, and tracks key
// accesses for that purpose. Access statistics are node-local and not persisted; only the chosen
// keys go into the log.
package eviction

import (
	"cmp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/settings"
)

// Evictor is a node's eviction state. Calls to Plan must be serialized; all other methods are safe
// for concurrent use.
type Evictor struct {
	machine  *fsm.Machine
	settings *settings.Settings
	now      func() time.Time
	policy   atomic.Pointer[policy]
	access   atomic.Pointer[accessTable] // nil unless the policy is LRU or LFU

	// The remaining fields are used only by Plan.
	budget api.Budget // memory budget of the previous log entry
	growth forecast
	pool   pool
	chosen map[uint64]bool // keys already chosen or protected from eviction, identified by version
}

// policy is a parsed maxmemory-policy.
type policy struct {
	name                            string
	evicts, volatile, lru, lfu, ttl bool
}

func parsePolicy(name string) *policy {
	return &policy{
		name: name, evicts: name != system.NoEviction, volatile: strings.HasPrefix(name, "volatile-"),
		lru: strings.HasSuffix(name, "-lru"), lfu: strings.HasSuffix(name, "-lfu"), ttl: strings.HasSuffix(name, "-ttl"),
	}
}

// New returns an Evictor and registers it with m.
func New(m *fsm.Machine, s *settings.Settings, now func() time.Time) *Evictor {
	e := &Evictor{machine: m, settings: s, now: now, chosen: make(map[uint64]bool)}
	m.OnSettings(e.updatePolicy)
	m.SetAccessStats(e)
	return e
}

// updatePolicy switches to the cluster-wide maxmemory-policy or, if none is set, to this node's
// own. Eviction is disabled until the cluster version supports it.
func (e *Evictor) updatePolicy(state *system.State) {
	name := cmp.Or(e.settings.Policy, system.NoEviction)
	if n, set := state.Override(system.MaxMemoryPolicy); set {
		name = system.Policies[n]
	}
	if state.Effective() < feature.Eviction {
		name = system.NoEviction
	}
	p := parsePolicy(name)
	// Do not evict during an exclusive import: the import could later modify an evicted key and
	// thereby recreate only part of it.
	p.evicts = p.evicts && state.Importing() == system.SharedImport
	if old := e.policy.Swap(p); old != nil && *old == *p {
		return
	}
	e.access.Store(nil)
	if p.lru || p.lfu {
		e.access.Store(newAccessTable(0, e.now()))
	}
}

// Policy returns the effective maxmemory-policy.
func (e *Evictor) Policy() string { return e.policy.Load().name }

// TracksAccess reports whether the policy needs access statistics.
func (e *Evictor) TracksAccess() bool { return e.access.Load() != nil }

// Used records an access to a key.
func (e *Evictor) Used(db int, key []byte) {
	if u := e.access.Load(); u != nil {
		u.touch(db, key, e.now(), e.scorer())
	}
}

func (e *Evictor) scorer() scorer {
	return scorer{Factor: e.settings.LFUFactor.Load(), Decay: e.settings.LFUDecay.Load(), LFU: e.policy.Load().lfu}
}

// Idle returns the seconds since a key was last accessed. ok is false unless the policy is LRU.
func (e *Evictor) Idle(db int, key []byte) (seconds int64, ok bool) {
	u := e.access.Load()
	if u == nil || e.policy.Load().lfu {
		return 0, false
	}
	_, _, m, _ := u.find(db, key)
	return int64(time.Duration(m.idle(u.ticks(e.now()))) * tick / time.Second), true
}

// Frequency returns a key's LFU counter. ok is false unless the policy is LFU.
func (e *Evictor) Frequency(db int, key []byte) (n int64, ok bool) {
	u := e.access.Load()
	if u == nil || !e.policy.Load().lfu {
		return 0, false
	}
	_, _, m, _ := u.find(db, key)
	return int64(e.scorer().decayed(m, u.ticks(e.now()))), true
}

// EvictsAny reports whether the policy may evict any key, with or without a TTL. If so, writes are
// always admitted.
func (e *Evictor) EvictsAny() bool {
	p := e.policy.Load()
	return p.evicts && !p.volatile
}

// CanEvict reports whether evictable keys exist, so that a write can be admitted at maxmemory.
func (e *Evictor) CanEvict() bool {
	if p := e.policy.Load(); !p.volatile || !p.evicts {
		return p.evicts
	}
	found := false
	e.machine.WithCandidates(func(c *fsm.Candidates) {
		for db := range fsm.Databases {
			found = found || c.Len(db, true) > 0
		}
	})
	return found
}

// excess returns the bytes by which the keyspace exceeds maxmemory, or 0 if eviction is disabled.
func (e *Evictor) excess() int64 {
	limit := e.settings.MaxMemory.Load()
	if limit == 0 || !e.policy.Load().evicts {
		return 0
	}
	return e.machine.Bytes() - limit
}

// Overfull reports whether the keyspace exceeds maxmemory and has evictable keys.
func (e *Evictor) Overfull() bool { return e.excess() > 0 && e.CanEvict() }

// grow resizes the access table to fit the keyspace.
func (e *Evictor) grow(u *accessTable, c *fsm.Candidates) *accessTable {
	keys := 0
	for db := range fsm.Databases {
		keys += c.Len(db, false)
	}
	next := u.grown(keys)
	if next != u && !e.access.CompareAndSwap(u, next) { // the policy changed concurrently
		return u
	}
	return next
}
