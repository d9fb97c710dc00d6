package commands

import (
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/stream"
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
	// To is the destination key of BLMOVE and BRPOPLPUSH, and nil for other commands.
	To []byte
	// Timeout is in milliseconds. 0 means forever.
	Timeout int64
}

// Ready reports whether the blocked call should be executed now, because it would find data, would
// fail, or must refresh the last-seen time of its stream consumer.
func (w *Wait) Ready(v *keyspace.View) bool {
	for i := range w.Keys {
		if w.Serves(v, i) > 0 {
			return true
		}
	}
	return w.WrongType(v) || w.Group != nil && w.seenStale(v)
}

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
	e, ok := v.Peek(w.Keys[i])
	if w.Group != nil {
		return w.deliverable(v, e.Value(), i)
	}
	if ok && e.Type() != w.For {
		return 0
	}
	if w.For == keyspace.Stream {
		s, _ := e.Value().(keyspace.StreamValue)
		after, err := readAfter(s, ok, w.IDs[i])
		if err != nil || ok && after.Less(s.Top()) {
			return 1
		}
		return 0
	}
	if !ok {
		return 0
	}
	return e.Value().(keyspace.Collection).Len()
}

// deliverable returns the number of entries that the group has yet to deliver or the call can
// claim. It returns 1 if the call must run for another reason: to fail because the group is gone, or
// to create the group's claim queue.
func (w *Wait) deliverable(v *keyspace.View, stored keyspace.Value, i int) int {
	s, ok := stored.(keyspace.StreamValue)
	if !ok {
		return 1
	}
	g, ok := s.Group(w.Group)
	if !ok || !isNew(w.IDs[i]) || w.Claims && !g.HasQueue() {
		return 1
	}
	n := 0
	if w.Claims {
		n = claimable(v, g, w.MinIdle)
	}
	if from, more := g.Last().Next(); more { // otherwise the ID space is exhausted
		n += s.Count(from, stream.MaxID)
	}
	return n
}

// seenInterval is how often, in milliseconds, a blocked XREADGROUP is executed through the Raft log
// just to refresh its consumer's last-seen time, which XINFO CONSUMERS reports.
const seenInterval = 10_000

// seenStale reports whether the consumer's last-seen time needs a refresh.
func (w *Wait) seenStale(v *keyspace.View) bool {
	for _, key := range w.Keys {
		e, _ := v.Peek(key)
		s, ok := e.Value().(keyspace.StreamValue)
		if !ok {
			return true
		}
		g, ok := s.Group(w.Group)
		if !ok {
			return true
		}
		if c, ok := g.Consumer(w.Consumer); !ok || c.Seen+seenInterval < v.Now() {
			return true
		}
	}
	return false
}

// ResolveIDs returns XREAD's arguments with each "$" replaced by the stream's current last ID, so
// that a retry sees entries added from now on. It does not modify args.
func (w *Wait) ResolveIDs(v *keyspace.View, args Args) Args {
	first := len(args) - len(w.IDs)
	for i, id := range w.IDs {
		if !is(id, "$") {
			continue
		}
		last := stream.ID{}
		if s, ok, err := keyspace.Find[keyspace.StreamValue](v, w.Keys[i]); ok && err == nil {
			last = s.Last()
		}
		args = slices.Clone(args)
		args[first+i] = last.Append(nil)
	}
	w.IDs = args[first:]
	return args
}

// waits adapts an argument parser to Command.Waits.
func waits(parse func(args Args, maxTimeout int64) (Wait, error)) func(Args, int64) (Wait, bool) {
	return func(args Args, maxTimeout int64) (Wait, bool) {
		w, err := parse(args, maxTimeout)
		return w, err == nil
	}
}

// waitsForOne returns the Command.Waits function for commands of the form "key [key ...] timeout".
func waitsForOne(t keyspace.Type) func(Args, int64) (Wait, bool) {
	return waits(func(args Args, maxTimeout int64) (w Wait, err error) {
		last := len(args) - 1
		w.Keys, w.For = args[1:last], t
		w.Timeout, err = parseTimeout(args[last], maxTimeout)
		return w, err
	})
}

// waitsForMultiPop returns the Command.Waits function for BLMPOP and BZMPOP. first and last are the
// keywords that select the end to pop from, such as LEFT and RIGHT.
func waitsForMultiPop(t keyspace.Type, first, last string) func(Args, int64) (Wait, bool) {
	return waits(func(args Args, maxTimeout int64) (w Wait, err error) {
		o, err := parsePopOptions(args[2:], first, last)
		if err != nil {
			return w, err
		}
		w.Keys, w.For = o.keys, t
		w.Timeout, err = parseTimeout(args[1], maxTimeout)
		return w, err
	})
}

// waitsToMove parses the Wait of BLMOVE and BRPOPLPUSH.
func waitsToMove(args Args, maxTimeout int64) (w Wait, err error) {
	w.Keys, w.For, w.To = args[1:2], keyspace.List, args[2]
	w.Timeout, err = parseTimeout(args[len(args)-1], maxTimeout)
	return w, err
}

// WouldBlock reports whether a call of c waits if it finds no data. Below feature.StreamRefs, a call
// with CLAIM is a syntax error instead.
func (c *Command) WouldBlock(args Args, version uint64) bool {
	if c.Waits == nil {
		return false
	}
	w, waits := c.Waits(args, math.MaxInt64)
	return waits && (!w.Claims || version >= feature.StreamRefs)
}

// waitsForEntries returns the Command.Waits function for XREAD and XREADGROUP, which block only if
// the BLOCK option is given.
func waitsForEntries(group bool) func(Args, int64) (Wait, bool) {
	return func(args Args, maxTimeout int64) (Wait, bool) {
		o, err := parseReadOptions(args, group, maxTimeout, feature.Newest)
		return Wait{
			Keys: o.keys, IDs: o.ids, For: keyspace.Stream, Group: o.group, Consumer: o.consumer, Timeout: o.timeout,
			Claims: o.claims, MinIdle: o.minIdle,
		}, err == nil && o.block
	}
}
