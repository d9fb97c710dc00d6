package eviction

import (
	"math"

	"github.com/raftkv/raftkv/cluster/api"
)

// maxCommandGrowth is about the most that one command or script adds to the keyspace, other than by
// copying keys.
const maxCommandGrowth = 2 << 30

// WatchMemory sets the source of the limits that the members' memory imposes, whatever maxmemory
// is. It must be called before the Evictor is used. limits must be cheap.
func (e *Evictor) WatchMemory(limits func() api.MemoryLimits) { e.limits = limits }

func unlimited() api.MemoryLimits { return api.MemoryLimits{Capacity: math.MaxInt64} }

// Room returns the bytes by which the keyspace may grow before a member is short of memory, or a
// negative number if a member is short now.
func (e *Evictor) Room() int64 { return e.limits().Capacity - e.machine.Bytes() }

// Headroom is like Room, but also respects maxmemory unless the policy can evict any key.
func (e *Evictor) Headroom() int64 {
	if limit := e.settings.MaxMemory.Load(); limit > 0 && !e.EvictsAny() {
		return min(e.Room(), limit-e.machine.Bytes())
	}
	return e.Room()
}

// WriteRate returns the bytes per second to which a member needs writes limited, or 0.
func (e *Evictor) WriteRate() int64 { return e.limits().WriteRate }

// restrict lowers an entry's budget to the members' capacity. It never causes an eviction.
func restrict(b api.Budget, size, capacity int64, hasVictims bool) api.Budget {
	room := max(capacity-size, 1)
	// Spare Apply the checks while nothing can reach the capacity. A transaction's step limit lets two
	// commands through whatever they cost, and each may double the keyspace.
	if capacity/4 <= size+maxCommandGrowth {
		b.Capacity = max(capacity, 1)
	}
	if b.MaxMemory == 0 {
		if b.Capacity == 0 {
			return b
		}
		b.MaxMemory, b.Threshold = room, capacity
	}
	if capacity < b.Threshold {
		b.Threshold, b.Evicts = capacity, false
	}
	if !hasVictims { // MaxMemory then only limits the growth of a single command
		b.MaxMemory = min(b.MaxMemory, room)
	}
	return b
}
