package commands

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/stream"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// Wait is what a call of a blocking command waits for if it finds nothing.
type Wait struct {
	// Keys are the keys of which one must get something.
	Keys Args
	// For is the type of value that must be there.
	For keyspace.Type
	// IDs are those after which XREAD and XREADGROUP read, one for each key.
	IDs Args
	// Group and Consumer are those of XREADGROUP.
	Group, Consumer []byte
	// To is the key to which the command moves what it finds, nil if it moves nothing.
	To []byte
	// Timeout is how many milliseconds the client wants to wait; 0 means for ever.
	Timeout int64
}

// Answered says whether the call must run now, because it finds something, gets an error,
// or has to tell that its consumer is there.
func (w *Wait) Answered(v *keyspace.View) bool {
	for i := range w.Keys {
		if w.Serves(v, i) > 0 {
			return true
		}
	}
	return w.Mistyped(v) || w.Group != nil && w.unseen(v)
}

// Mistyped says whether one of the keys has another type than the call asks for.
func (w *Wait) Mistyped(v *keyspace.View) bool {
	for _, key := range w.Keys {
		if e, ok := v.Peek(key); ok && e.Type() != w.For {
			return true
		}
	}
	return false
}

// Serves returns how many calls that wait for the same can be answered because of key i.
func (w *Wait) Serves(v *keyspace.View, i int) int {
	e, ok := v.Peek(w.Keys[i])
	if w.Group != nil {
		return w.undelivered(e.Value(), i)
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

// undelivered returns how many entries of a stream the group has not delivered yet. If
// there is no such group any more, the call gets an error.
func (w *Wait) undelivered(stored keyspace.Value, i int) int {
	s, ok := stored.(keyspace.StreamValue)
	if !ok {
		return 1
	}
	g, ok := s.Group(w.Group)
	if !ok || !isNew(w.IDs[i]) {
		return 1
	}
	from, more := g.Last().Next()
	if !more { // no entry can come after the last ID
		return 0
	}
	return s.Count(from, stream.MaxID)
}

// seenAgain is after how many milliseconds a consumer is logged as seen once more if it
// asks for entries and gets none. XINFO CONSUMERS shows that time.
const seenAgain = 10_000

// unseen says whether the log should tell that the consumer asks for entries.
func (w *Wait) unseen(v *keyspace.View) bool {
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
		if c, ok := g.Consumer(w.Consumer); !ok || c.Seen+seenAgain < v.Now() {
			return true
		}
	}
	return false
}

// Settled returns XREAD's arguments with the present last ID of a stream instead of "$",
// so that the call finds what comes from now on. It leaves args as they are.
func (w *Wait) Settled(v *keyspace.View, args Args) Args {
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

// waits makes the field Waits from a function that reads a call's arguments.
func waits(parse func(args Args, longest int64) (Wait, error)) func(Args, int64) (Wait, bool) {
	return func(args Args, longest int64) (Wait, bool) {
		w, err := parse(args, longest)
		return w, err == nil
	}
}

// waitsForOne is for commands that end with keys and a timeout.
func waitsForOne(t keyspace.Type) func(Args, int64) (Wait, bool) {
	return waits(func(args Args, longest int64) (w Wait, err error) {
		last := len(args) - 1
		w.Keys, w.For = args[1:last], t
		w.Timeout, err = parseTimeout(args[last], longest)
		return w, err
	})
}

// waitsForFirst is for BLMPOP and BZMPOP. first and last are the words for the two ends.
func waitsForFirst(t keyspace.Type, first, last string) func(Args, int64) (Wait, bool) {
	return waits(func(args Args, longest int64) (w Wait, err error) {
		o, err := parsePopFirst(args[2:], first, last)
		if err != nil {
			return w, err
		}
		w.Keys, w.For = o.keys, t
		w.Timeout, err = parseTimeout(args[1], longest)
		return w, err
	})
}

// waitsToMove is for BLMOVE and BRPOPLPUSH.
func waitsToMove(args Args, longest int64) (w Wait, err error) {
	w.Keys, w.For, w.To = args[1:2], keyspace.List, args[2]
	w.Timeout, err = parseTimeout(args[len(args)-1], longest)
	return w, err
}

// waitsForEntries is for XREAD and XREADGROUP. Without BLOCK they do not wait.
func waitsForEntries(group bool) func(Args, int64) (Wait, bool) {
	return func(args Args, longest int64) (Wait, bool) {
		o, err := parseReadOptions(args, group, longest)
		return Wait{
			Keys: o.keys, IDs: o.ids, For: keyspace.Stream, Group: o.group, Consumer: o.consumer, Timeout: o.timeout,
		}, err == nil && o.block
	}
}
