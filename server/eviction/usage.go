package eviction

import (
	"math"
	"math/bits"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/evict"
)

// maxIdle caps idle times, well below the time at which ticks wrap around.
const maxIdle = 400 * 24 * time.Hour

// RanksByAccess reports whether the policy is LRU or LFU. The leader must then learn of every
// access.
func (e *Evictor) RanksByAccess() bool { return e.policy.Load().ranks() }

// Used records an access to a key.
func (e *Evictor) Used(db int, key []byte) {
	if !e.policy.Load().lrm {
		e.touch(e.access.Load(), hashKey(db, key), e.ticks(e.now()), e.scorer())
	}
}

// Accesses records several accesses at once. The table is much larger than the CPU's caches, and
// this lets the cache misses overlap.
type Accesses struct {
	e      *Evictor
	at     uint32
	n      int
	hashes [16]uint64
}

// Accesses returns an empty set of accesses at the given time. The caller must call Flush.
func (e *Evictor) Accesses(now time.Time) Accesses { return Accesses{e: e, at: e.ticks(now)} }

// Add adds an access to a key.
func (a *Accesses) Add(db int, key []byte) {
	if a.n == len(a.hashes) {
		a.Flush()
	}
	a.hashes[a.n] = hashKey(db, key)
	a.n++
}

// Flush records the accesses added so far.
func (a *Accesses) Flush() {
	if a.n == 0 || a.e.policy.Load().lrm {
		a.n = 0
		return
	}
	u, f := a.e.access.Load(), a.e.scorer()
	for _, h := range a.hashes[:a.n] {
		u.row(h).dropped.Load() // prefetch
	}
	for _, h := range a.hashes[:a.n] {
		a.e.touch(u, h, a.at, f)
	}
	a.n = 0
}

// UsedIndirectly implements fsm.AccessTracker.
func (e *Evictor) UsedIndirectly(db int, key []byte) {
	e.Used(db, key)
	if e.cluster != nil && e.RanksByAccess() {
		if _, self, _ := e.cluster.Leader(); !self {
			e.cluster.Used(db, key)
		}
	}
}

// Applied implements fsm.AccessTracker.
func (e *Evictor) Applied(version uint64) { e.writes.observe(version, e.now().Sub(e.epoch)) }

// Restored implements fsm.AccessTracker. As in Redis, the option that does not fit the policy is
// ignored.
func (e *Evictor) Restored(db int, key []byte, version uint64, usage fsm.Usage) {
	h, at := hashKey(db, key), e.ticks(e.now())
	switch lfu := e.policy.Load().lfu; {
	case lfu && usage.Frequency >= 0:
		e.set(h, 0, uint32(usage.Frequency), at)
	case !lfu && usage.IdleSeconds >= 0:
		idle := time.Duration(min(usage.IdleSeconds, int64(maxIdle/time.Second))) * time.Second
		e.set(h, uint32(idle/tick), initialCounter, at)
		e.set(restoredHash(h, version), 0, initialCounter, at)
	}
}

// restoredHash identifies the record which marks that writing this version was not an access.
func restoredHash(h, version uint64) uint64 { return h ^ (version|1)*0xff51afd7ed558ccd }

// Idle returns the seconds since a key was last accessed, or fewer if that is no longer known. Under LRM,
// only modifications count. ok is false if the policy is LFU.
func (e *Evictor) Idle(db int, key []byte, version uint64) (seconds int64, ok bool) {
	switch p := e.policy.Load(); {
	case p.lfu:
		return 0, false
	case p.lrm:
		return int64(e.unmodified(e.access.Load(), evict.Victim{DB: db, Key: key, Version: version}, e.now()) / time.Second), true
	}
	u, h, now := e.access.Load(), hashKey(db, key), e.now()
	idle := time.Duration(u.idle(h, e.ticks(now))) * tick
	if u.find(restoredHash(h, version)) == 0 {
		idle = min(idle, e.writes.age(version, now.Sub(e.epoch)))
	}
	return int64(idle / time.Second), true
}

// Frequency returns a key's LFU counter. ok is false unless the policy is LFU.
func (e *Evictor) Frequency(db int, key []byte, version uint64) (n int64, ok bool) {
	f, now := e.scorer(), e.now()
	if !f.LFU {
		return 0, false
	}
	return int64(f.decayed(e.recordOf(e.access.Load(), evict.Victim{DB: db, Key: key, Version: version}, now), e.ticks(now))), true
}

// recordOf returns a key's record. A key without one counts as unused since it was written, and so does a key that
// was written after its record, under a policy that did not record writes.
func (e *Evictor) recordOf(u *accessTable, v evict.Victim, now time.Time) record {
	h, at := hashKey(v.DB, v.Key), e.ticks(now)
	m := u.find(h)
	if m != 0 && m.idle(at) <= at-e.policy.Load().rankedSince {
		return m
	}
	age := min(e.writes.age(v.Version, now.Sub(e.epoch)), maxIdle)
	written := newRecord(0, e.ticks(now.Add(-age)), initialCounter)
	if m != 0 && (m.idle(at) <= written.idle(at) || u.find(restoredHash(h, v.Version)) != 0) {
		return m
	}
	return written
}

func (e *Evictor) ticks(now time.Time) uint32 { return uint32(now.Sub(e.epoch) / tick) }

func (e *Evictor) scorer() scorer {
	return scorer{Factor: e.settings.LFUFactor.Load(), Decay: e.settings.LFUDecay.Load(), LFU: e.policy.Load().lfu}
}

func (e *Evictor) touch(u *accessTable, h uint64, at uint32, f scorer) {
	if u.touch(h, at, f) {
		e.growSoon(at)
	}
}

// set overwrites the record of a hash.
func (e *Evictor) set(h uint64, idle, count, at uint32) {
	if r := e.access.Load().row(h); r.put(newRecord(tagOf(h), at-idle, count), at, e.scorer()) >= len(r.records)/2 {
		e.growSoon(at)
	}
}

// growSoon resizes the table in the background, at most once per tick. The caller may hold the
// Machine's lock.
func (e *Evictor) growSoon(at uint32) {
	if int32(at-e.nextGrowth.Load()) < 0 || !e.growing.CompareAndSwap(false, true) {
		return
	}
	e.nextGrowth.Store(at + 1)
	go func() {
		defer e.growing.Store(false)
		e.grow()
	}()
}

// StatsMemory returns the bytes that the access statistics take.
func (e *Evictor) StatsMemory() int64 { return slotSize * int64(e.access.Load().slots()) }

// StatsMemoryPerKey returns the bytes of access statistics that the policy needs for each key.
func (e *Evictor) StatsMemoryPerKey() int64 {
	if e.RanksByAccess() {
		return rankingSlots * slotSize
	}
	return 0
}

// CountKeys returns the number of keys in all databases. It waits for the entry that is being applied.
func CountKeys(m *fsm.Machine) int { return countKeys(m, false) }

func countKeys(m *fsm.Machine, volatile bool) (keys int) {
	m.WithCandidates(func(c *evict.Candidates) {
		census := c.Census(volatile)
		keys = census.Len()
	})
	return keys
}

// rankingSlots is the number of slots per key that LRU and LFU ask for.
const rankingSlots = 2

// smallTable is the number of slots up to which the table's memory does not matter.
const smallTable = 1 << 18

// grow resizes the table to fit the keyspace. LRU and LFU get two to four slots per key, so that a
// key that is deleted and soon recreated keeps its history. OBJECT IDLETIME alone gets one to two,
// but at most four to eight per record, because a key that is only written needs none.
func (e *Evictor) grow() {
	keys, u := CountKeys(e.machine), e.access.Load()
	slots := max(min(keys, 4*u.estimateRecords()), min(4*keys, smallTable))
	if e.RanksByAccess() {
		slots = max(slots, rankingSlots*keys)
	}
	// The new table is allocated at once, and its size is a power of two. A table that is smaller
	// than wanted forgets the least used keys.
	fits := max(e.memory.Free()/slotSize, smallTable)
	slots = int(min(int64(slots), int64(1)<<(bits.Len64(uint64(fits))-1)))
	if slots <= u.slots() {
		return
	}
	next, began := newAccessTable(slots, u.since), e.ticks(e.now())
	u.copyTo(next, math.MaxUint32, began, e.scorer())
	if e.access.CompareAndSwap(u, next) {
		at := e.ticks(e.now())
		u.copyTo(next, at-began+1, at, e.scorer()) // the accesses during the first copy
	}
}
