package command

import (
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Length implements LLEN, SCARD, XLEN and ZCARD.
func Length[V keyspace.Collection](v *keyspace.View, args Args, w *resp.Writer) error {
	c, ok, err := keyspace.Find[V](v, args[1])
	if err != nil {
		return err
	}
	n := 0
	if ok {
		n = c.Len()
	}
	w.Int(int64(n))
	return nil
}

// DeleteMembers returns the handler of SREM or ZREM. lookupCost and changeCost return the steps
// charged for finding and for deleting one member.
func DeleteMembers[V interface {
	keyspace.Collection
	Delete(member []byte) bool
}](ev Event, lookupCost, changeCost func(V) int) func(*keyspace.Txn, Args, *resp.Writer) error {
	return func(t *keyspace.Txn, args Args, w *resp.Writer) error {
		c, ok, err := keyspace.Edit[V](t, args[1])
		if err != nil {
			return err
		}
		n := 0
		for _, member := range args[2:] {
			if !ok {
				break
			}
			t.Spend(lookupCost(c))
			if c.Delete(member) {
				t.Spend(changeCost(c) + HashSteps(member))
				n++
			}
		}
		ReplyChanges(t, Event{ev.Class, ev.Name, args[1]}, n, w)
		return nil
	}
}

// Event is a keyspace notification.
type Event struct {
	Class keyspace.Class
	Name  string
	Key   []byte
}

// MarkChanged records that a value was modified in place and publishes ev. If the collection is now
// empty, its key is deleted.
func MarkChanged(t *keyspace.Txn, ev Event) { Notify(t, ev, t.Changed(ev.Key)) }

// Notify publishes an event, followed by "del" if the change deleted the key.
func Notify(t *keyspace.Txn, ev Event, gone bool) {
	t.Notify(ev.Class, ev.Name, ev.Key)
	if gone {
		t.Notify(keyspace.Generic, "del", ev.Key)
	}
}

// Remove deletes a key and reports whether it existed.
func Remove(t *keyspace.Txn, key []byte) bool {
	if !t.Delete(key) {
		return false
	}
	t.Notify(keyspace.Generic, "del", key)
	return true
}

// ReplyChanges replies with n, the number of changes, and marks the key as changed if n is
// positive.
func ReplyChanges(t *keyspace.Txn, ev Event, n int, w *resp.Writer) {
	if n > 0 {
		MarkChanged(t, ev)
	}
	w.Int(int64(n))
}

// Store saves result under ev.Key, publishes ev and replies with the result's length. If result is
// empty, it deletes the key instead. It does nothing if result is incomplete for lack of memory.
func Store(t *keyspace.Txn, ev Event, result keyspace.Collection, w *resp.Writer) {
	if t.Memory.Exceeded() {
		return
	}
	if result.Len() > 0 {
		t.Set(ev.Key, result, 0)
		t.NotifyOverwrite(ev.Key)
		t.Notify(ev.Class, ev.Name, ev.Key)
	} else {
		Remove(t, ev.Key)
	}
	w.Int(int64(result.Len()))
}

// FirstExisting returns the first key that exists, with its value ready for writing. If no key
// exists, it replies with null and ok is false.
func FirstExisting[V keyspace.Collection](t *keyspace.Txn, keys Args, w *resp.Writer) (key []byte, c V, ok bool, err error) {
	for _, key := range keys {
		if c, ok, err = keyspace.Edit[V](t, key); ok || err != nil {
			return key, c, ok, err
		}
	}
	t.Empty = true
	w.NullArray()
	return nil, c, false, nil
}

// PopOptions are the arguments of LMPOP and ZMPOP.
type PopOptions struct {
	Keys  Args
	Last  bool
	Count int64
}

// ParsePopOptions parses args starting at numkeys. first and last are the keywords that select the
// end to pop from, such as LEFT and RIGHT.
func ParsePopOptions(args Args, first, last string) (o PopOptions, err error) {
	n, err := ParseIntMin(args[0], 1, resp.ErrNumKeys)
	switch {
	case err != nil:
		return o, err
	case n > int64(len(args)-2):
		return o, resp.ErrSyntax
	}
	end, rest := args[1+n], args[2+n:]
	o = PopOptions{Keys: args[1 : 1+n], Last: Is(end, last), Count: 1}
	switch {
	case !o.Last && !Is(end, first):
		return o, resp.ErrSyntax
	case len(rest) == 0:
		return o, nil
	case len(rest) == 1 || !Is(rest[0], "COUNT"):
		return o, resp.ErrSyntax
	}
	if o.Count, err = ParseIntMin(rest[1], 1, resp.ErrCount); err == nil && len(rest) > 2 {
		err = resp.ErrSyntax
	}
	return o, err
}

// CountedKeys returns the key specs of a command whose keys follow a numkeys argument. at is the
// index of numkeys.
func CountedKeys(at int, f spec.KeyFlags) []spec.KeySpec {
	return []spec.KeySpec{{Flags: f, Index: at, KeyCount: true, FirstKey: 1, Step: 1}}
}

// AllButLast returns the key specs of a command in which every argument except the last is a key.
func AllButLast(f spec.KeyFlags) []spec.KeySpec {
	return []spec.KeySpec{{Flags: f, Index: 1, Last: -2, Step: 1}}
}
