package stream

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// waitsForEntries returns the Command.Waits function for XREAD and XREADGROUP, which block only if
// the BLOCK option is given.
func waitsForEntries(group bool) func(command.Args, int64) (command.Wait, bool) {
	return func(args command.Args, maxTimeout int64) (command.Wait, bool) {
		o, err := parseReadOptions(args, group, maxTimeout, feature.Newest)
		return command.Wait{
			Keys: o.keys, IDs: o.ids, For: TypeID, Group: o.group, Consumer: o.consumer, Timeout: o.timeout,
			Claims: o.claims, MinIdle: o.minIdle, Reader: entryReader{}, From: o.minVersion(),
		}, err == nil && o.block
	}
}

// entryReader is the command.Reader of XREAD and XREADGROUP.
type entryReader struct{}

// Serves implements command.Reader.
func (entryReader) Serves(w command.Wait, v *keyspace.View, i int) int {
	e, ok := v.Peek(w.Keys[i])
	if w.Group != nil {
		return deliverable(&w, v, e.Value(), i)
	}
	s, isStream := e.Value().(*Stream)
	if ok && !isStream {
		return 0
	}
	if after, err := readAfter(s, ok, w.IDs[i]); err != nil || ok && after.Less(s.Top()) {
		return 1
	}
	return 0
}

// deliverable returns the number of entries that the group has yet to deliver or the call can
// claim. It returns 1 if the call must run for another reason: to fail because the group is gone, or
// to create the group's claim queue.
func deliverable(w *command.Wait, v *keyspace.View, stored keyspace.Value, i int) int {
	s, ok := stored.(*Stream)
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
		n += s.Count(from, MaxID)
	}
	return n
}

// seenSlack is how far, in milliseconds, a consumer's last-seen time may lag behind the start of its latest
// XREADGROUP. Beyond that, a call that finds no data is logged before it blocks. The slack spares a busy
// consumer a second log entry per message.
const seenSlack = 100

// Stale implements command.Reader. It reports whether the consumer's last-seen time needs a refresh.
func (entryReader) Stale(w command.Wait, v *keyspace.View, began int64) bool {
	if w.Group == nil {
		return false
	}
	for _, key := range w.Keys {
		e, _ := v.Peek(key)
		s, ok := e.Value().(*Stream)
		if !ok {
			return true
		}
		g, ok := s.Group(w.Group)
		if !ok {
			return true
		}
		if c, ok := g.Consumer(w.Consumer); !ok || c.Seen+seenSlack < began {
			return true
		}
	}
	return false
}

// Resolve implements command.Reader. It replaces each "$" with the stream's last ID.
func (entryReader) Resolve(w command.Wait, v *keyspace.View, args command.Args) command.Args {
	first, cloned := len(args)-len(w.IDs), false
	for i, id := range w.IDs {
		if !command.Is(id, "$") {
			continue
		}
		last := ID{}
		if s, ok, err := keyspace.Find[*Stream](v, w.Keys[i]); ok && err == nil {
			last = s.Last()
		}
		if !cloned {
			args, cloned = slices.Clone(args), true
		}
		args[first+i] = last.Append(nil)
	}
	return args
}
