package luahost

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/budget"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/lua"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Errors that abort a script for lack of memory.
const (
	errMemory   lua.LimitError = "script needs more memory than a node has free (see memory_capacity in INFO)"
	errCapacity lua.LimitError = "script adds more data than a node has memory for (see memory_capacity in INFO)"
)

const freeMemoryHint = " (no more is free on a node; see memory_capacity in INFO)"

// LowerLimits adapts the limits from the settings in s to the entry's budget. Below feature.WorkingMemory,
// nothing counts the memory of a script and its undo log, so a small maxmemory lowers the default memory and
// write limits.
func (in *Entry) LowerLimits(l *script.Limits, s *system.State) {
	if in.Unit.Metered() {
		if limit := in.luaMemory(); limit < l.Memory {
			l.Memory, l.MemoryHint = limit, freeMemoryHint
		}
	}
	if in.Budget.MaxMemory() == 0 || in.Budget.MetersMemory() {
		return
	}
	limit := int(budget.MaxGrowth(in.Budget.MaxMemory()))
	if _, set := s.Override(system.ScriptMaxMemory); !set {
		l.Memory = min(l.Memory, limit)
	}
	if _, set := s.Override(system.ScriptMaxWritten); !set {
		l.Written = min(l.Written, limit)
	}
}

// luaMemory returns the limit for Lua's own memory that follows from the capacity. The interpreter
// may exceed its limit by a quarter before it notices.
func (in *Entry) luaMemory() int {
	const minMemory = 1 << 20
	return int(min(max(in.Unit.ChargeUndoLog()/5*4, minMemory), math.MaxInt))
}

// checkMemory returns a lua.LimitError if a script's command would exceed the free memory or grow the
// keyspace past the ceiling. The cost of c.Expands is charged to the script, and ends when the script is out
// of steps.
func (in *Entry) checkMemory(m *lua.Meter, c *dispatch.Command, v *keyspace.View, args [][]byte) error {
	if c.Kind == spec.Write && in.Unit.Metered() && in.Unit.ChargeUndoLog() < 0 {
		return errMemory
	}
	if !in.Budget.HasCeiling() || in.Imported || c.Flags&spec.DenyOOM == 0 {
		return nil
	}
	v.Scripted, v.StepsLeft = true, m.StepsLeft()
	exceeded := in.Budget.CheckScriptCall(c, v, args)
	v.Scripted = false
	if err := m.Step(v.Steps); err != nil || exceeded == nil {
		return err
	}
	if errors.Is(exceeded, resp.ErrOOM) {
		return errCapacity
	}
	return lua.LimitError(fmt.Sprintf("script adds more than %d MB (see the setting maxmemory)", budget.MaxGrowth(in.Budget.MaxMemory())>>20))
}

// chargeWrites charges the script for what its last command wrote.
func (h *host) chargeWrites(m *lua.Meter) error {
	in := &h.entry
	in.Pressure.CountWrite()
	in.Pressure.AfterCall()
	if in.Spiller != nil {
		in.Spiller.KeepUpInEntry(in.Keys)
	}
	if in.Unit.Metered() {
		m.LowerMemory(in.luaMemory(), freeMemoryHint)
	}
	before := h.written
	h.written = in.Keys.Written() + h.published
	if err := h.runner.CheckWritten(h.written); err != nil {
		return err
	}
	if h.Version >= feature.FullStepCosts {
		h.written -= in.Keys.Shared()
	}
	return m.Step((h.written - before) / budget.BytesPerStep)
}

// chargeKeyNames counts the long keys of a write against the capacity. A node with observers keeps copies of the key
// for each write until the entry ends. The size of the request does not bound those copies, because a script can write
// to the same key any number of times.
func (h *host) chargeKeyNames(c *dispatch.Command, args [][]byte) {
	const shortKey, copies = 128, 3 // an event, a notification and a signal
	if h.Version < feature.ReservedMemory || !slices.ContainsFunc(args, func(arg []byte) bool { return len(arg) > shortKey }) {
		return
	}
	var buf [4]spec.KeyPos
	keys, _ := spec.Keys(buf[:0], c.Spec(), args)
	for _, k := range keys {
		h.entry.Keys.UndoLog().Charge(copies * max(len(args[k.Pos])-shortKey, 0))
	}
}

// abortScript converts a command's limit error to one that the script cannot catch.
func abortScript(err error) error {
	if errors.Is(err, resp.ErrOOM) {
		return errCapacity
	}
	if errors.Is(err, dispatch.ErrNoThaw) {
		return errMemory
	}
	return lua.LimitError(strings.TrimPrefix(err.Error(), "ERR "))
}
