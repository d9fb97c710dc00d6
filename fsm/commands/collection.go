package commands

import (
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// length implements LLEN, SCARD, XLEN and ZCARD.
func length[V keyspace.Collection](v *keyspace.View, args Args, w *resp.Writer) error {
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

// deleteMembers returns the handler of SREM or ZREM. lookupCost and changeCost return the steps
// charged for finding and for deleting one member.
func deleteMembers[V interface {
	keyspace.Collection
	Delete(member []byte) bool
}](ev event, lookupCost, changeCost func(V) int) func(*keyspace.Txn, Args, *resp.Writer) error {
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
				t.Spend(changeCost(c) + hashSteps(member))
				n++
			}
		}
		replyChanges(t, event{ev.class, ev.name, args[1]}, n, w)
		return nil
	}
}

// event is a keyspace notification.
type event struct {
	class keyspace.Class
	name  string
	key   []byte
}

// markChanged records that a value was modified in place and publishes ev. If the collection is now
// empty, its key is deleted.
func markChanged(t *keyspace.Txn, ev event) { notify(t, ev, t.Changed(ev.key)) }

// notify publishes an event, followed by "del" if the change deleted the key.
func notify(t *keyspace.Txn, ev event, gone bool) {
	t.Notify(ev.class, ev.name, ev.key)
	if gone {
		t.Notify(keyspace.Generic, "del", ev.key)
	}
}

// remove deletes a key and reports whether it existed.
func remove(t *keyspace.Txn, key []byte) bool {
	if !t.Delete(key) {
		return false
	}
	t.Notify(keyspace.Generic, "del", key)
	return true
}

// replyChanges replies with n, the number of changes, and marks the key as changed if n is
// positive.
func replyChanges(t *keyspace.Txn, ev event, n int, w *resp.Writer) {
	if n > 0 {
		markChanged(t, ev)
	}
	w.Int(int64(n))
}

// store saves result under ev.key, publishes ev and replies with the result's length. If result is
// empty, it deletes the key instead. It does nothing if result is incomplete for lack of memory.
func store(t *keyspace.Txn, ev event, result keyspace.Collection, w *resp.Writer) {
	if t.Memory.Exceeded() {
		return
	}
	if result.Len() > 0 {
		t.Set(ev.key, result, 0)
		t.Notify(ev.class, ev.name, ev.key)
	} else {
		remove(t, ev.key)
	}
	w.Int(int64(result.Len()))
}

// startScan parses the arguments of SSCAN and ZSCAN and looks up the collection. If the key is
// missing, it writes the whole reply and ok is false.
func startScan[V keyspace.Collection](v *keyspace.View, args Args, w *resp.Writer) (c V, o scanOptions, ok bool, err error) {
	cursor, ok := parseCursor(args[2])
	if !ok {
		return c, o, false, resp.ErrInvalidCursor
	}
	c, ok, err = keyspace.Find[V](v, args[1])
	if err != nil {
		return c, o, false, err
	}
	w.Array(2)
	if !ok { // Redis skips the options for a missing key
		w.BulkString("0")
		w.Array(0)
		return c, o, false, nil
	}
	o, err = parseScanOptions(v, args)
	o.cursor = cursor
	return c, o, err == nil, err
}

// firstExisting returns the first key that exists, with its value ready for writing. If no key
// exists, it replies with null and ok is false.
func firstExisting[V keyspace.Collection](t *keyspace.Txn, keys Args, w *resp.Writer) (key []byte, c V, ok bool, err error) {
	for _, key := range keys {
		if c, ok, err = keyspace.Edit[V](t, key); ok || err != nil {
			return key, c, ok, err
		}
	}
	t.Empty = true
	w.NullArray()
	return nil, c, false, nil
}

// popOptions are the arguments of LMPOP and ZMPOP.
type popOptions struct {
	keys  Args
	last  bool
	count int64
}

// parsePopOptions parses args starting at numkeys. first and last are the keywords that select the
// end to pop from, such as LEFT and RIGHT.
func parsePopOptions(args Args, first, last string) (o popOptions, err error) {
	n, err := parseIntMin(args[0], 1, resp.ErrNumKeys)
	switch {
	case err != nil:
		return o, err
	case n > int64(len(args)-2):
		return o, resp.ErrSyntax
	}
	end, rest := args[1+n], args[2+n:]
	o = popOptions{keys: args[1 : 1+n], last: is(end, last), count: 1}
	switch {
	case !o.last && !is(end, first):
		return o, resp.ErrSyntax
	case len(rest) == 0:
		return o, nil
	case len(rest) == 1 || !is(rest[0], "COUNT"):
		return o, resp.ErrSyntax
	}
	if o.count, err = parseIntMin(rest[1], 1, resp.ErrCount); err == nil && len(rest) > 2 {
		err = resp.ErrSyntax
	}
	return o, err
}

// countedKeys returns the key specs of a command whose keys follow a numkeys argument. at is the
// index of numkeys.
func countedKeys(at int, f spec.KeyFlags) []spec.KeySpec {
	return []spec.KeySpec{{Flags: f, Index: at, KeyCount: true, FirstKey: 1, Step: 1}}
}

// allButLast returns the key specs of a command in which every argument except the last is a key.
func allButLast(f spec.KeyFlags) []spec.KeySpec {
	return []spec.KeySpec{{Flags: f, Index: 1, Last: -2, Step: 1}}
}
