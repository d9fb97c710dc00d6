package eviction

import (
	"math"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
)

// maxCommandGrowth is about the most that one command or script adds to the keyspace, other than by
// copying keys.
const maxCommandGrowth = 2 << 30

const (
	// criticalWriteRate is the bytes per second to which a cache is slowed while a member is critical.
	criticalWriteRate = 16 << 20
	// minFrozenSize is the size that a cache may reach even then.
	minFrozenSize = 4 << 20
)

// Memory supplies the limits that the members' memory imposes, whatever maxmemory is.
type Memory interface {
	// Limits must be cheap.
	Limits() api.MemoryLimits
	// Refresh is like Limits, but may read the keyspace to account for the latest entries.
	Refresh() api.MemoryLimits
	// Free returns the bytes that this node may still allocate. It must be cheap.
	Free() int64
}

// WatchMemory makes the Evictor respect m. It must be called before the Evictor is used.
func (e *Evictor) WatchMemory(m Memory) { e.memory = m }

// fixedMemory is a Memory whose limits never change.
type fixedMemory api.MemoryLimits

var unlimited = fixedMemory{Capacity: math.MaxInt64}

// Limits implements Memory.
func (m fixedMemory) Limits() api.MemoryLimits { return api.MemoryLimits(m) }

// Refresh implements Memory.
func (m fixedMemory) Refresh() api.MemoryLimits { return m.Limits() }

// Free implements Memory.
func (fixedMemory) Free() int64 { return math.MaxInt64 }

// limits returns the limits of the members' memory, given the current scripts, libraries and search catalog.
func (e *Evictor) limits() api.MemoryLimits {
	return e.memory.Limits().WithDefinitions(e.machine.Definitions())
}

// Room returns the bytes by which the keyspace may grow before a member is short of memory. It is
// negative if writes must be rejected: a member is short now, and no key can be evicted or is hidden.
func (e *Evictor) Room() int64 {
	room := e.limits().Capacity - e.machine.Bytes()
	if room < 0 && (e.CanEvict() || e.machine.HidesKeys()) {
		return 0
	}
	return room
}

// Allowance returns the memory available for state outside the keyspace, such as subscriptions. It is the unused
// capacity, but at least 1/32 of the in-memory capacity, so that a full node still has some.
func (e *Evictor) Allowance() int64 {
	const divisor = 32
	l := e.limits()
	return max(l.Capacity-e.machine.Bytes(), (l.Capacity-l.Cold)/divisor)
}

// Headroom is like Room, but also respects maxmemory and the cache size, unless the policy can evict any key. With data
// tiering, it assumes that values go cold if Spills is true.
func (e *Evictor) Headroom() int64 {
	l, limit, room, spill := e.limits(), e.settings.MaxMemory.Load(), e.Room(), int64(0)
	if e.Spills() {
		spill = l.Spill
	}
	if e.policy.Load().evicts && l.CacheSize != 0 {
		limit = api.LowerLimit(limit, l.CacheSize+spill)
	}
	if limit > 0 && !e.EvictsAny() {
		return min(room+spill, limit-e.machine.Bytes())
	}
	return room + spill
}

// Spills reports whether all voters can take more data than Room by making values cold.
func (e *Evictor) Spills() bool {
	const minFreeDivisor = 8 // with less, the memory is full of data that cannot go cold
	l := e.limits()
	return l.Spill > 0 && l.Capacity-e.machine.Bytes() > (l.Capacity-l.Cold)/minFreeDivisor
}

// WriteRate returns the bytes per second to which a member needs writes limited, or 0.
func (e *Evictor) WriteRate() int64 {
	l := e.limits()
	if l.Critical && e.CanEvict() {
		return api.LowerLimit(l.WriteRate, criticalWriteRate)
	}
	return l.WriteRate
}

// cacheLimit returns the size to which the members' memory limits a cache, or 0. While a member is
// critical, the cache keeps its size: writes evict as much as they add, and no more.
func (e *Evictor) cacheLimit(l api.MemoryLimits, size int64) int64 {
	if !l.Critical {
		e.frozenSize = 0
	} else if term := e.machine.Applied().Term; e.frozenSize == 0 || term != e.frozenTerm {
		// The cache may have grown under another leader.
		e.frozenSize, e.frozenTerm = max(size, minFrozenSize), term
	}
	return api.LowerLimit(e.plusArriving(l.CacheSize), e.frozenSize)
}

// plusArriving raises a limit, unless it is 0, by the keys of an unfinished slot move, which may yet be canceled.
func (e *Evictor) plusArriving(limit int64) int64 {
	if limit == 0 {
		return 0
	}
	return limit + min(e.machine.ArrivingBytes(), math.MaxInt64-limit)
}

// withinReach reports whether an entry's work could reach the capacity, so that Apply must check it.
func withinReach(capacity, size int64, version uint64) bool {
	if version >= feature.WorkingMemory { // nothing else bounds temporary memory
		return capacity != unlimited.Capacity
	}
	// A transaction's step limit lets two commands through whatever they cost, and each may double
	// the keyspace.
	return capacity/4 <= size+maxCommandGrowth
}

// restrict lowers an entry's budget to the members' capacity. It never causes an eviction, and leaves
// the threshold alone if the budget evicts.
func restrict(b api.Budget, size, capacity int64, hasVictims bool) api.Budget {
	if b.Evicts {
		capacity = max(capacity, size)
	} else if b.MaxMemory == 0 || capacity < b.Threshold {
		b.Threshold = capacity
	}
	b.Capacity = max(capacity, 1)
	if !hasVictims { // MaxMemory then only limits the growth of a single command
		b.MaxMemory = api.LowerLimit(b.MaxMemory, max(capacity-size, 1))
	}
	return b
}
