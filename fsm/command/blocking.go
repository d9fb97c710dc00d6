package command

import (
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/keyspace"
)

// Wait describes what a blocked call is waiting for.
type Wait struct {
	// Keys are the keys that the call blocks on. Data in any of them unblocks it.
	Keys Args
	// For is the expected value type.
	For keyspace.Type
	// IDs holds, for each key, the ID after which XREAD or XREADGROUP reads.
	IDs Args
	// Group and Consumer are set for XREADGROUP.
	Group, Consumer []byte
	// Claims is set for XREADGROUP with CLAIM, which also takes entries that have been idle for
	// MinIdle milliseconds. Such a call can become ready without any write.
	Claims  bool
	MinIdle int64
	// To is the destination key of a command that moves members, and nil for other commands. Moves is the
	// maximum number of members that it moves; 0 means 1.
	To    []byte
	Moves int
	// MinLen, if set, is the number of members that the call takes at once. Fewer do not unblock it.
	MinLen int
	// From is the cluster version that introduced the call's options. Before it, the call fails instead of blocking.
	From uint64
	// Timeout is in milliseconds. 0 means forever.
	Timeout int64
	// Partial is set for a read that runs when it times out and returns the data so far, instead of a null. Relative
	// positions in its arguments, such as "$", are resolved even if the read does not block; see ResolveIDs.
	Partial bool
	// Reader is set for a call that reads from a position. Without it, each member serves one call.
	Reader Reader
}

// Reader decides when a call that reads from a position is ready. Its methods get the Wait by value, so that
// it need not be allocated.
type Reader interface {
	// Serves implements Wait.Serves.
	Serves(w Wait, v *keyspace.View, i int) int
	// Stale reports whether a call that began at the given log time must run although it will find no data.
	Stale(w Wait, v *keyspace.View, began int64) bool
	// Resolve returns args with relative positions replaced by absolute ones. It does not modify args.
	Resolve(w Wait, v *keyspace.View, args Args) Args
}

// Ready reports whether the blocked call should be executed now, because it would find data, would
// fail, or must refresh the last-seen time of its stream consumer.
func (w *Wait) Ready(v *keyspace.View) bool {
	for i := range w.Keys {
		if w.Serves(v, i) > 0 {
			return true
		}
	}
	return w.WrongType(v) || w.Reader != nil && w.Reader.Stale(*w, v, v.Now())
}

// HasMinimum reports whether the call may stay blocked although its only key has data for it.
func (w *Wait) HasMinimum() bool { return w.MinLen > 1 || w.Partial }

// WrongType reports whether any key holds a value of an unexpected type.
func (w *Wait) WrongType(v *keyspace.View) bool {
	for _, key := range w.Keys {
		if e, ok := v.Peek(key); ok && e.Type() != w.For {
			return true
		}
	}
	return false
}

// Serves returns how many blocked calls like this one the data in Keys[i] can satisfy.
func (w *Wait) Serves(v *keyspace.View, i int) int {
	if w.Reader != nil {
		return w.Reader.Serves(*w, v, i)
	}
	if e, ok := v.Peek(w.Keys[i]); ok && e.Type() == w.For {
		return e.Value().(keyspace.Collection).Len() / max(w.MinLen, 1)
	}
	return 0
}

// ResolveIDs returns the call's arguments with positions such as "$" replaced, so that a retry sees the data
// added from now on. It does not modify args.
func (w *Wait) ResolveIDs(v *keyspace.View, args Args) Args {
	if w.Reader != nil {
		args = w.Reader.Resolve(*w, v, args)
		w.IDs = args[len(args)-len(w.IDs):]
	}
	return args
}

// WaitsBy adapts an argument parser to Command.Waits.
func WaitsBy(parse func(args Args, maxTimeout int64) (Wait, error)) func(Args, int64) (Wait, bool) {
	return func(args Args, maxTimeout int64) (Wait, bool) {
		w, err := parse(args, maxTimeout)
		return w, err == nil
	}
}

// WaitsForOne returns the Command.Waits function for commands of the form "key [key ...] timeout".
func WaitsForOne(t keyspace.Type) func(Args, int64) (Wait, bool) {
	return WaitsBy(func(args Args, maxTimeout int64) (w Wait, err error) {
		last := len(args) - 1
		w.Keys, w.For = args[1:last], t
		w.Timeout, err = ParseTimeout(args[last], maxTimeout)
		return w, err
	})
}

// WaitsForMultiPop returns the Command.Waits function for BLMPOP and BZMPOP. first and last are the
// keywords that select the end to pop from, such as LEFT and RIGHT.
func WaitsForMultiPop(t keyspace.Type, first, last string) func(Args, int64) (Wait, bool) {
	return WaitsBy(func(args Args, maxTimeout int64) (w Wait, err error) {
		o, err := ParsePopOptions(args[2:], first, last)
		if err != nil {
			return w, err
		}
		w.Keys, w.For = o.Keys, t
		w.Timeout, err = ParseTimeout(args[1], maxTimeout)
		return w, err
	})
}

// WouldBlock reports whether a call of c waits if it finds no data.
func (c *Command) WouldBlock(args Args, version uint64) bool {
	if c.Waits == nil {
		return false
	}
	w, waits := c.Waits(args, math.MaxInt64)
	return waits && version >= w.From
}

// ManyClients is the result of Command.Unblocks if the arguments do not tell.
const ManyClients = 64

// Unblocking sets Unblocks in the Write commands of list and in their subcommands.
func Unblocking(unblocks func(*Command, Args) int, list []Command) []Command {
	list = slices.Clone(list)
	for i := range list {
		if c := &list[i]; c.Write != nil {
			c.Unblocks = unblocks
		} else {
			c.Sub = Unblocking(unblocks, c.Sub)
		}
	}
	return list
}
