package budget

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

const (
	// minGrowthLimit is the lower bound of MaxGrowth. It keeps a small maxmemory from rejecting
	// commands that any host has the memory for.
	minGrowthLimit = 64 << 20
	// minCheckedCopy is the total size of a command's source keys from which its result is estimated.
	minCheckedCopy = 1 << 20
)

// MaxGrowth returns how many bytes one command, script or transaction may add to the keyspace,
// given a non-zero maxmemory.
func MaxGrowth(maxMemory int64) int64 { return max(maxMemory, minGrowthLimit) }

// ceiling holds the keyspace sizes that the running command, script or transaction must not exceed.
// A zero field means no limit.
type ceiling struct {
	growth   int64 // follows from maxmemory
	capacity int64 // follows from the members' memory; set only together with growth
}

// newCeiling returns the ceiling for work that starts at the last measured keyspace size.
func (b *EntryUsage) newCeiling() ceiling {
	c := ceiling{growth: b.bytes + MaxGrowth(b.limits.MaxMemory)}
	if b.limits.Capacity != 0 && b.version >= feature.Capacity {
		c.capacity = b.capacityAt(b.bytes)
	}
	return c
}

// capacityAt returns the size to which work may grow a keyspace of the given size. However little of the
// capacity is left, work gets an allowance. It comes out of the memory that a full node keeps free,
// which is proportional to the node's size.
func (b *EntryUsage) capacityAt(size int64) int64 {
	const divisor, minAllowance = 16, 1 << 20
	allowance := int64(minGrowthLimit)
	if b.MetersMemory() {
		memory := max(b.limits.Capacity, size)
		if b.limits.Cold != 0 {
			memory = b.limits.Capacity - b.limits.Cold
		}
		allowance = min(max(memory/divisor, minAllowance), minGrowthLimit)
	}
	return max(b.limits.Capacity, size+allowance)
}

// HasCeiling reports whether the running work has a limit on its growth.
func (b *EntryUsage) HasCeiling() bool { return b.ceiling.growth != 0 }

// GrowthLeft returns the bytes that maxmemory lets the running work still add, if HasCeiling is true.
func (b *EntryUsage) GrowthLeft() int64 { return b.ceiling.growth - b.keys.Bytes() }

// Capacity returns the keyspace size that the members' memory allows the running work, or 0 for no limit.
func (b *EntryUsage) Capacity() int64 { return b.ceiling.capacity }

// SetCapacity changes Capacity, to account for memory that the running work holds outside the keyspace.
func (b *EntryUsage) SetCapacity(size int64) { b.ceiling.capacity = size }

// ExceedsCapacity reports whether the entry meters memory and the keyspace has outgrown Capacity.
func (b *EntryUsage) ExceedsCapacity() bool {
	return b.MetersMemory() && b.ceiling.capacity != 0 && b.keys.Bytes() > b.ceiling.capacity
}

// FollowsCapacity reports whether raising maxmemory would gain the running work next to nothing. The leader
// caps the growth limit at the memory that was free before the entry.
func (b *EntryUsage) FollowsCapacity() bool {
	c := b.ceiling
	return c.capacity != 0 && c.capacity <= c.growth+c.growth/16
}

// MetersMemory reports whether the entry's version counts working memory against the capacity.
func (b *EntryUsage) MetersMemory() bool { return b.version >= feature.WorkingMemory }

// LimitsMemory reports whether logged commands have a limit on their working memory.
func (b *EntryUsage) LimitsMemory() bool {
	return b.MetersMemory() && b.limits.Capacity != 0 && b.limits.MaxMemory != 0
}

// WorkingMemory returns the bytes that the running command may use, if LimitsMemory is true. The
// commands of a unit share its Capacity.
func (b *EntryUsage) WorkingMemory(inUnit bool) int64 {
	size := b.keys.Bytes()
	if inUnit {
		return b.ceiling.capacity - size
	}
	return b.capacityAt(size) - size // a blocking command has no ceiling
}

// FreeForDefinitions returns the bytes by which the scripts, libraries and search catalog may grow from the given size, if
// LimitsMemory is true.
func (b *EntryUsage) FreeForDefinitions(size int64) int64 {
	return b.limits.Capacity - b.keys.Bytes() - (size - b.limits.Definitions)
}

// PaceDefinitions is called after a command that may have changed the scripts, libraries or search catalog, with their
// new size. If the policy allows eviction, it ends the entry once their growth has taken a quarter of the free memory,
// so that the next entry can evict keys.
func (b *EntryUsage) PaceDefinitions(size int64) {
	const minGrowth = 64 << 10 // smaller growth is ignored, because the size of EVAL's script cache fluctuates
	grown := size - b.limits.Definitions
	if grown >= minGrowth && b.limits.Evicts && b.version >= feature.ReservedMemory && b.LimitsMemory() && 3*grown > b.FreeForDefinitions(size) {
		b.mustEvict = true
	}
}

// CheckCommand returns an error if a client's command would grow the keyspace past the ceiling, which
// must be set. It charges the entry for the estimate.
func (b *EntryUsage) CheckCommand(c *dispatch.Command, v *keyspace.View, args [][]byte) error {
	err := b.check(c, v, args, b.bytes)
	b.Spend(v.Steps)
	return err
}

// CheckScriptCall is like CheckCommand for a command that a script calls, but leaves the cost of the
// estimate in v.Steps.
func (b *EntryUsage) CheckScriptCall(c *dispatch.Command, v *keyspace.View, args [][]byte) error {
	return b.check(c, v, args, b.keys.Bytes())
}

func (b *EntryUsage) check(c *dispatch.Command, v *keyspace.View, args [][]byte, size int64) error {
	limit, added := b.ceiling, int64(0)
	if v.Steps = 0; c.Expands != nil {
		if added = c.Expands(v, args); !v.Memory.Finish() {
			return resp.ErrOOM
		}
	}
	switch {
	case c.Flags&spec.DenyOOM == 0:
		return nil
	case size+added > limit.growth && size+added-b.replacedBytes(c, v, args) > limit.growth:
		return resp.ErrGrowth
	case limit.capacity == 0, b.MetersMemory(): // a handler that copies keys meters its result
	case added == 0 && c.Grows != nil && c.ReadsSourceKey() && !v.Exhausted():
		// A separate view keeps the estimate out of the hit counts, the notifications and a script's steps.
		estimate := b.keys.View(v.DB(), keyspace.Instant{Logged: b.now, Now: b.now})
		estimate.ClusterVersion = v.ClusterVersion
		if sizeOfKeys(c, estimate, args, spec.RO) >= minCheckedCopy {
			added = c.Grows(estimate, args)
		}
		b.Spend(estimate.Steps)
	}
	if limit.capacity != 0 && size+added > limit.capacity {
		return resp.ErrOOM
	}
	v.Memory.MakeRoom(added)
	return nil
}

// replacedBytes returns the size of the values that a command with Expands overwrites.
func (b *EntryUsage) replacedBytes(c *dispatch.Command, v *keyspace.View, args [][]byte) int64 {
	if b.version < feature.ExactLimits || c.Expands == nil {
		return 0
	}
	return sizeOfKeys(c, v, args, spec.OW)
}

// sizeOfKeys returns the total size of the command's keys that have the given flag.
func sizeOfKeys(c *dispatch.Command, v *keyspace.View, args [][]byte, flag spec.KeyFlags) (size int64) {
	keys, _ := spec.Keys(nil, c.Spec(), args)
	for _, key := range keys {
		if e, ok := v.Peek(args[key.Pos]); ok && key.Flags&flag != 0 {
			size += int64(e.Size())
		}
	}
	return size
}
