// Package eviction chooses the keys that a leader removes when maxmemory is reached, by the
// cluster's maxmemory-policy, and remembers for that how this node's clients use the keys.
// What it knows is this node's own and lost when it stops; the log only has what was chosen.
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

// Evictor is one node's. Plan must be called by one goroutine at a time, the other methods
// by any.
type Evictor struct {
	machine  *fsm.Machine
	settings *settings.Settings
	now      func() time.Time
	policy   atomic.Pointer[policy]
	uses     atomic.Pointer[uses] // nil where the policy does not need it

	// Only Plan uses these:
	budget api.Budget // of the previous entry
	growth forecast
	pool   pool
	chosen map[uint64]bool // the versions of the keys that are chosen already, or spared
}

// policy is a value of maxmemory-policy.
type policy struct {
	name                                        string
	evicts, volatile, recent, frequent, soonest bool
}

func parsePolicy(name string) *policy {
	return &policy{
		name: name, evicts: name != system.NoEviction, volatile: strings.HasPrefix(name, "volatile-"),
		recent: strings.HasSuffix(name, "-lru"), frequent: strings.HasSuffix(name, "-lfu"), soonest: strings.HasSuffix(name, "-ttl"),
	}
}

// New returns the Evictor of a Machine.
func New(m *fsm.Machine, s *settings.Settings, now func() time.Time) *Evictor {
	e := &Evictor{machine: m, settings: s, now: now, chosen: make(map[uint64]bool)}
	m.OnSettings(e.learn)
	m.SetUses(e)
	return e
}

// learn takes over the cluster's policy, or this node's own if the cluster has none. Nothing is
// evicted while there are nodes that do not know how.
func (e *Evictor) learn(state *system.State) {
	name := cmp.Or(e.settings.Policy, system.NoEviction)
	if n, set := state.Chosen(system.MaxMemoryPolicy); set {
		name = system.Policies[n]
	}
	if state.Effective() < feature.Eviction {
		name = system.NoEviction
	}
	p := parsePolicy(name)
	// An import that owns all keys would go on to change an evicted key, and so recreate a part of it.
	p.evicts = p.evicts && state.Importing() == system.SharedImport
	if old := e.policy.Swap(p); old != nil && *old == *p {
		return
	}
	e.uses.Store(nil)
	if p.recent || p.frequent {
		e.uses.Store(newUses(0, e.now()))
	}
}

// Policy is the maxmemory-policy that counts.
func (e *Evictor) Policy() string { return e.policy.Load().name }

// Counts says whether uses matter at all.
func (e *Evictor) Counts() bool { return e.uses.Load() != nil }

// Used notes that a client has used a key.
func (e *Evictor) Used(db int, key []byte) {
	if u := e.uses.Load(); u != nil {
		u.note(db, key, e.now(), e.frequency())
	}
}

func (e *Evictor) frequency() Frequency {
	return Frequency{Factor: e.settings.LFUFactor.Load(), Decay: e.settings.LFUDecay.Load(), First: e.policy.Load().frequent}
}

// Idle returns for how many seconds a key was not used; ok is false unless the policy is an
// LRU one.
func (e *Evictor) Idle(db int, key []byte) (seconds int64, ok bool) {
	u := e.uses.Load()
	if u == nil || e.policy.Load().frequent {
		return 0, false
	}
	_, _, m, _ := u.find(db, key)
	return int64(time.Duration(m.idle(u.ticks(e.now()))) * tick / time.Second), true
}

// Frequency returns Redis's counter of a key's uses; ok is false unless the policy is an LFU
// one.
func (e *Evictor) Frequency(db int, key []byte) (n int64, ok bool) {
	u := e.uses.Load()
	if u == nil || !e.policy.Load().frequent {
		return 0, false
	}
	_, _, m, _ := u.find(db, key)
	return int64(e.frequency().now(m, u.ticks(e.now()))), true
}

// EvictsAny says whether any key may be evicted. Then there is always room for a write.
func (e *Evictor) EvictsAny() bool {
	p := e.policy.Load()
	return p.evicts && !p.volatile
}

// MakesRoom says whether a write may go through although maxmemory is reached: there are keys
// that may be evicted.
func (e *Evictor) MakesRoom() bool {
	if p := e.policy.Load(); !p.volatile || !p.evicts {
		return p.evicts
	}
	found := false
	e.machine.Choose(func(c *fsm.Choices) {
		for db := range fsm.Databases {
			found = found || c.Len(db, true) > 0
		}
	})
	return found
}

// excess is by how many bytes the keyspace is above maxmemory, if the policy allows to do
// something about it.
func (e *Evictor) excess() int64 {
	limit := e.settings.MaxMemory.Load()
	if limit == 0 || !e.policy.Load().evicts {
		return 0
	}
	return e.machine.Bytes() - limit
}

// Overfull says whether there are keys to evict.
func (e *Evictor) Overfull() bool { return e.excess() > 0 && e.MakesRoom() }

// grow keeps the table of uses large enough.
func (e *Evictor) grow(u *uses, c *fsm.Choices) *uses {
	keys := 0
	for db := range fsm.Databases {
		keys += c.Len(db, false)
	}
	next := u.grown(keys)
	if next != u && !e.uses.CompareAndSwap(u, next) { // the policy has changed
		return u
	}
	return next
}
