// Package eviction chooses the keys that the leader evicts under maxmemory-policy, and tracks key
// accesses for that purpose and for OBJECT IDLETIME. Access statistics are node-local and not
// persisted; only the chosen keys go into the log.
//
// Under LRU and LFU, followers report their clients' accesses to the leader. Under other policies the
// statistics serve only OBJECT IDLETIME, so nothing is reported and that command asks the other members.
// Under LRM, accesses are ignored.
package eviction

import (
	"strings"
	"sync"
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
	cluster  Cluster     // nil before Join
	queries  api.Queries // nil before Join
	memory   Memory

	policyMu sync.Mutex    // serializes the changes of policy
	state    *system.State // guarded by policyMu; what policy derives from
	held     bool          // guarded by policyMu; see Hold

	epoch      time.Time // the start of the clock that access and writes use
	access     atomic.Pointer[accessTable]
	writes     writeClock
	growing    atomic.Bool   // a goroutine is resizing access
	nextGrowth atomic.Uint32 // the earliest tick at which to start another

	// The remaining fields are used only by Plan.
	budget     api.Budget // maxmemory and the threshold at the previous log entry, if it could evict
	frozenSize int64      // see cacheLimit
	frozenTerm uint64     // the applied term when frozenSize was set
	growth     forecast
	thaws      recentThaws
	overdraft  overdraft
	pool       pool
	lastDB     int             // of the last victim from the pool
	chosen     map[uint64]bool // keys already chosen or protected from eviction, identified by version
}

// policy is a parsed maxmemory-policy.
type policy struct {
	name                                 string
	evicts, volatile, lru, lfu, lrm, ttl bool

	rankedSince uint32 // the tick from which every write has left a record, if the policy ranks
}

func (p *policy) ranks() bool { return p.lru || p.lfu }

func parsePolicy(name string) *policy {
	return &policy{
		name: name, evicts: name != system.NoEviction, volatile: strings.HasPrefix(name, "volatile-"),
		lru: strings.HasSuffix(name, "-lru"), lfu: strings.HasSuffix(name, "-lfu"), ttl: strings.HasSuffix(name, "-ttl"),
		lrm: strings.HasSuffix(name, "-lrm"),
	}
}

// New returns an Evictor and registers it with m.
func New(m *fsm.Machine, s *settings.Settings, now func() time.Time) *Evictor {
	e := &Evictor{machine: m, settings: s, now: now, memory: unlimited, epoch: now(), chosen: make(map[uint64]bool)}
	m.OnSettings(s.Adopt)
	m.OnSettings(func(state *system.State) {
		e.policyMu.Lock()
		defer e.policyMu.Unlock()
		e.state = state
		e.updatePolicyLocked()
	})
	m.TrackAccess(e)
	return e
}

// Hold stops or resumes evictions. A node holds them while its configuration may be about to change the policy.
func (e *Evictor) Hold(hold bool) {
	e.policyMu.Lock()
	defer e.policyMu.Unlock()
	e.held = hold
	e.updatePolicyLocked()
}

// updatePolicyLocked switches to the cluster-wide maxmemory-policy or, if none is set, to this node's
// own. Eviction is disabled until the cluster version supports it.
func (e *Evictor) updatePolicyLocked() {
	state, name := e.state, e.settings.Policy
	if n, set := state.Override(system.MaxMemoryPolicy); set {
		name = system.Policies[n]
	}
	if state.Effective() < feature.Eviction {
		name = system.NoEviction
	}
	p := parsePolicy(name)
	// Do not evict during an exclusive import: the import could later modify an evicted key and
	// thereby recreate only part of it.
	p.evicts = p.evicts && state.Importing() == system.SharedImport && !e.held
	p.rankedSince = e.ticks(e.now())
	if old := e.policy.Load(); old != nil && old.ranks() {
		p.rankedSince = old.rankedSince
	}
	// The counters are kept only under LFU, and LRM must not mistake earlier reads for modifications.
	if old := e.policy.Swap(p); old == nil || old.lfu != p.lfu || p.lrm && !old.lrm {
		e.access.Store(newAccessTable(0, e.ticks(e.now())))
	}
}

// Policy returns the effective maxmemory-policy.
func (e *Evictor) Policy() string { return e.policy.Load().name }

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
	return countKeys(e.machine, true) > 0
}

// excess returns the bytes by which the keyspace exceeds maxmemory or what the members have memory for,
// or 0 if eviction is disabled.
func (e *Evictor) excess() int64 {
	limit := api.LowerLimit(e.settings.MaxMemory.Load(), e.limits().CacheSize)
	if limit == 0 || !e.policy.Load().evicts {
		return 0
	}
	return e.machine.Bytes() - e.plusArriving(limit)
}

// Overfull reports whether the keyspace exceeds either limit and has evictable keys.
func (e *Evictor) Overfull() bool { return e.excess() > 0 && e.CanEvict() }
