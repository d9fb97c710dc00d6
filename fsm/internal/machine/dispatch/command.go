package dispatch

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/generic"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

// Command is a data command's declaration together with properties precomputed from it.
type Command struct {
	command.Command
	Children      *spec.Table[Command] // nil unless the command is a container
	EstimateSteps command.Walk         // the steps to charge a script before the call; may be nil
	OppositeKind  *spec.Command        // the declaration with the other Kind, if the Kind depends on the call
	Fast          bool                 // reading the clock would add noticeable overhead

	table    *Table
	effect   command.Effect // how a write is recorded in the backlog
	keyFirst bool           // argument 1 is a key
	fallback *Command       // the implementation for cluster versions below From, or nil
}

func isFast(c *spec.Command) bool { return c.Flags&spec.Fast != 0 || c.Cost == "O(1)" }

func keyIsFirstArg(c *spec.Command) bool {
	return len(c.Keys) > 0 && c.Keys[0].Index == 1 && !c.Keys[0].KeyCount
}

// Spec returns the part of the declaration that clients see.
func (c *Command) Spec() *spec.Command { return &c.Command.Command }

// CanRead reports whether a scripting command may run as a read.
func (c *Command) CanRead() bool { return c.Kind != spec.Write || c.FlipsKind != nil }

// ChangesLibraries reports whether c is a subcommand of FUNCTION that writes.
func (c *Command) ChangesLibraries() bool { return c.Container == "FUNCTION" && !c.CanRead() }

// ChangesData reports whether c itself changes keys, stored replies or functions. It is false for a
// script, whose commands are judged one by one.
func (c *Command) ChangesData() bool { return c.Write != nil || c.Words > 0 || c.ChangesLibraries() }

// AddsWhenFull reports whether a write that is not DenyOOM may grow the keyspace: it declares Grows, creates its
// destination, or gives a key its first deadline.
func (c *Command) AddsWhenFull(v *keyspace.View, args [][]byte) bool {
	if c.Flags&spec.DenyOOM != 0 || c.OnlyDeletes {
		return false
	}
	if c.Grows != nil {
		return true
	}
	keys, _ := spec.Keys(nil, c.Spec(), args)
	return slices.ContainsFunc(keys, func(key spec.KeyPos) bool {
		switch {
		case key.Flags&(spec.OW|spec.Insert) != 0:
			_, exists := v.Peek(args[key.Pos])
			return !exists
		case key.Flags&spec.Update != 0 && c.Use&keyspace.MovesDeadline != 0 && len(args) > key.Pos+1:
			e, exists := v.Peek(args[key.Pos])
			n, isNumber := decimal.ParseInt(args[key.Pos+1])
			return exists && e.ExpireAt() == 0 && (!isNumber || n > 0)
		}
		return false
	})
}

// Wrapped resolves the command that follows the prefix c, such as RAFT.ONCE, and returns it with its
// arguments.
func (c *Command) Wrapped(args [][]byte, version uint64) (*Command, [][]byte, error) {
	args = args[c.Words:]
	inner, err := c.table.Find(args, version)
	if inner == nil && IsRedisCommand(args[0]) {
		err = generic.NotPrefixable(c.Name, strings.ToLower(string(args[0])))
	}
	if err == nil {
		err = generic.Prefixable(&inner.Command, c.Name, args, version)
	}
	return inner, args, err
}

// Innermost repeats Wrapped until no prefix is left.
func (c *Command) Innermost(args [][]byte, version uint64) (_ *Command, _ [][]byte, err error) {
	for err == nil && c.Words > 0 {
		c, args, err = c.Wrapped(args, version)
	}
	return c, args, err
}

// Declare returns the declaration for a call of c. If c is a prefix, the declaration covers the
// command that it wraps.
func (c *Command) Declare(args [][]byte, version uint64) (*spec.Command, error) {
	if c.Words == 0 {
		return c.Spec(), nil
	}
	inner, args, err := c.Wrapped(args, version)
	if err != nil {
		return nil, err
	}
	decl, err := inner.Declare(args, version)
	if err != nil {
		return nil, err
	}
	return spec.Prefixed(c.Spec(), decl), nil
}

// RunRead runs a read-only command.
func (c *Command) RunRead(v *keyspace.View, args [][]byte, w *resp.Writer) error {
	switch {
	case v.ChargesForCold() && !c.chargeCold(v, args):
		return c.CheckMemory(v, w, nil)
	case c.Read != nil:
		return c.CheckMemory(v, w, c.Read(v, args, w))
	case c.Plain != nil:
		return c.Plain(args, w)
	}
	return ErrNotARead
}

// FindsKeys reports whether a call may use keys that it does not name, so that it needs CheckPrefixes.
func (c *Command) FindsKeys() bool { return c.Prefixes != nil || c.Query != nil }

// CheckPrefixes returns an error unless p grants the access that a call needs to indexes, or to the keys that
// it finds. It sets v.MayRead for the handler. FindsKeys must be true.
func (c *Command) CheckPrefixes(v *keyspace.View, args [][]byte, p *permission.Permissions) error {
	if v.MayRead = nil; p == nil {
		return nil
	}
	if !c.CanParse(v, args) {
		return c.CheckMemory(v, nil, nil)
	}
	if c.Query != nil {
		if p.AllowsPrefixes(c.Spec(), args, []string{""}, permission.Reading) {
			return nil
		}
		if v.MayRead = func(key []byte) bool { return p.AllowsRead(c.Spec(), args, key) }; c.Query.Authorize == nil {
			return nil
		}
		return c.Query.Authorize(v, args, v.MayRead)
	}
	prefixes, need := c.Prefixes(v, args)
	if !p.AllowsPrefixes(c.Spec(), args, prefixes, need) {
		return schema.ErrNoPermission
	}
	return nil
}

// CheckCaller is like CheckPrefixes for the permissions that accompany cmd.
func (c *Command) CheckCaller(v *keyspace.View, cmd *entry.Command) error {
	if cmd.Caller == nil {
		return c.CheckPrefixes(v, cmd.Args, nil)
	}
	return c.CheckPrefixes(v, cmd.Args, permission.Decode(cmd.Caller.Permissions))
}

// RunWrite runs a write command and records its effects.
func (c *Command) RunWrite(t *keyspace.Txn, args [][]byte, w *resp.Writer) error {
	if t.ChargesForCold() && !c.chargeCold(&t.View, args) {
		return c.CheckMemory(&t.View, w, nil)
	}
	if slices.ContainsFunc(args, isLong) && !c.reserveKeys(&t.View, args) {
		return c.CheckMemory(&t.View, w, nil)
	}
	t.IgnoreChanges()
	defer t.CountChange()
	if t.Effects() == nil {
		return c.CheckMemory(&t.View, w, c.Write(t, args, w))
	}
	c.effect.Begin(t)
	err := c.CheckMemory(&t.View, w, c.Write(t, args, w))
	spent := t.Steps // recording effects is not charged, because not every replica does it
	c.effect.End(t, args, err)
	t.Steps = spent
	return err
}

func isLong(arg []byte) bool { return len(arg) > 64<<10 }

// reserveKeys reserves the copies that a write makes of its long keys: in the tables, the undo log, the events and the
// effects. A deletion is never refused.
func (c *Command) reserveKeys(v *keyspace.View, args [][]byte) bool {
	const copies = 6
	if c.OnlyDeletes || v.ClusterVersion < feature.ReservedMemory {
		return true
	}
	keys, _ := spec.Keys(nil, c.Spec(), args)
	return !slices.ContainsFunc(keys, func(k spec.KeyPos) bool { return isLong(args[k.Pos]) && !v.Memory.Reserve(copies*len(args[k.Pos])) })
}

// CheckMemory ends the metering of a handler, and replaces its result err if it was refused memory.
func (c *Command) CheckMemory(v *keyspace.View, w *resp.Writer, err error) error {
	switch {
	case v.Memory.Finish() && !w.Refused():
		return err
	case c.Flags&spec.DenyOOM != 0:
		return errNoCapacity
	}
	return resp.ErrWorkingMemory
}
