package fsm

import (
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/lua"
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

// newCeiling returns the ceiling for work that starts at the budget's current keyspace size.
func newCeiling(b *budget, version uint16) ceiling {
	c := ceiling{growth: b.bytes + MaxGrowth(b.MaxMemory)}
	if b.Capacity != 0 && version >= feature.Capacity {
		c.capacity = capacityAt(b.bytes, b.Capacity, version)
	}
	return c
}

// followsCapacity reports whether raising maxmemory would gain next to nothing. The leader caps the growth
// limit at the memory that was free before the entry.
func (c ceiling) followsCapacity() bool { return c.capacity != 0 && c.capacity <= c.growth+c.growth/16 }

// capacityAt returns the size to which work may grow a keyspace of the given size.
func capacityAt(size, capacity int64, version uint16) int64 {
	return max(capacity, size+allowance(max(capacity, size), version))
}

// allowance returns the bytes that work may take however little of the capacity is left. They come
// out of the memory that a full node keeps free, which is proportional to its size.
func allowance(capacity int64, version uint16) int64 {
	const divisor, minAllowance = 16, 1 << 20
	if version < feature.WorkingMemory {
		return minGrowthLimit
	}
	return min(max(capacity/divisor, minAllowance), minGrowthLimit)
}

// checkCeiling returns an error if a command would grow a keyspace of the given size past the
// ceiling. It leaves the cost of c.Expands in v.Steps.
func (a *applier) checkCeiling(c *command, v *keyspace.View, args [][]byte, size int64) error {
	limit, added := a.budget.ceiling, int64(0)
	if v.Steps = 0; c.Expands != nil {
		if added = c.Expands(v, args); !v.Memory.Finish() {
			return resp.ErrOOM
		}
	}
	switch {
	case c.Flags&spec.DenyOOM == 0:
		return nil
	case size+added > limit.growth && size+added-a.replacedBytes(c, v, args) > limit.growth:
		return resp.ErrGrowth
	case limit.capacity == 0:
		return nil
	case a.batch.Version >= feature.WorkingMemory: // a handler that copies keys meters its result
	case added == 0 && c.Grows != nil && c.ReadsSourceKey() && !v.Exhausted():
		// A separate view keeps the estimate out of the hit counts, the notifications and a script's steps.
		estimate := a.m.keys.View(v.DB(), keyspace.Instant{Logged: a.now, Now: a.now})
		estimate.ClusterVersion = v.ClusterVersion
		added = copiedBytes(c, estimate, args)
		a.budget.steps += int64(estimate.Steps)
	}
	if size+added > limit.capacity {
		return resp.ErrOOM
	}
	return nil
}

// replacedBytes returns the size of the values that a command with Expands overwrites.
func (a *applier) replacedBytes(c *command, v *keyspace.View, args [][]byte) (size int64) {
	if a.batch.Version < feature.ExactLimits || c.Expands == nil {
		return 0
	}
	keys, _ := spec.Keys(nil, &c.Command.Command, args)
	for _, key := range keys {
		if e, ok := v.Peek(args[key.Pos]); ok && key.Flags&spec.OW != 0 {
			size += int64(e.Size())
		}
	}
	return size
}

// copiedBytes bounds what a command stores from its source keys. It returns 0 for small sources.
func copiedBytes(c *command, v *keyspace.View, args [][]byte) int64 {
	keys, _ := spec.Keys(nil, &c.Command.Command, args)
	size := 0
	for _, key := range keys {
		if e, ok := v.Peek(args[key.Pos]); ok && key.Flags&spec.RO != 0 {
			size += e.Size()
		}
	}
	if size < minCheckedCopy {
		return 0
	}
	return c.Grows(v, args)
}

const errScriptCapacity lua.LimitError = "script adds more data than a node has memory for (see memory_capacity in INFO)"

// checkScriptGrowth returns a lua.LimitError if a script's command would grow the keyspace past the
// ceiling. The cost of c.Expands is charged to the script, and ends when the script is out of steps.
func (a *applier) checkScriptGrowth(m *lua.Meter, c *command, v *keyspace.View, args [][]byte) error {
	if a.budget.ceiling.growth == 0 || a.activeImport != nil || c.Flags&spec.DenyOOM == 0 {
		return nil
	}
	v.Scripted, v.StepsLeft = true, m.StepsLeft()
	exceeded := a.checkCeiling(c, v, args, a.m.keys.Bytes())
	v.Scripted = false
	if err := m.Step(v.Steps); err != nil || exceeded == nil {
		return err
	}
	if errors.Is(exceeded, resp.ErrOOM) {
		return errScriptCapacity
	}
	return lua.LimitError(fmt.Sprintf("script adds more than %d MB (see the setting maxmemory)", MaxGrowth(a.budget.MaxMemory)>>20))
}
