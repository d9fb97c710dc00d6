package commands

import (
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// What the commands of several types have in common.

// length answers how much a collection of type V holds, 0 if there is none. It is LLEN,
// SCARD, XLEN and ZCARD.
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

// deleteMembers returns the handler of SREM or ZREM. The prices are per member.
func deleteMembers[V interface {
	keyspace.Collection
	Delete(member []byte) bool
}](did event, lookupPrice, changePrice func(V) int) func(*keyspace.Txn, Args, *resp.Writer) error {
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
			t.Spend(lookupPrice(c))
			if c.Delete(member) {
				t.Spend(changePrice(c) + hashSteps(member))
				n++
			}
		}
		answerChanges(t, event{did.class, did.name, args[1]}, n, w)
		return nil
	}
}

// event is what a command does to a key, in the words of keyspace notifications.
type event struct {
	class keyspace.Class
	name  string
	key   []byte
}

// changed notes that what a key holds was changed in place, and tells who listens. A
// collection that has become empty goes.
func changed(t *keyspace.Txn, did event) { tell(t, did, t.Changed(did.key)) }

// tell tells who listens what was done to a key, and whether it is gone with that.
func tell(t *keyspace.Txn, did event, gone bool) {
	t.Notify(did.class, did.name, did.key)
	if gone {
		t.Notify(keyspace.Generic, "del", did.key)
	}
}

// remove deletes a key and says whether it existed.
func remove(t *keyspace.Txn, key []byte) bool {
	if !t.Delete(key) {
		return false
	}
	t.Notify(keyspace.Generic, "del", key)
	return true
}

// answerChanges answers how many changes were made to what a key holds, and has the key
// count as changed if there were any.
func answerChanges(t *keyspace.Txn, did event, n int, w *resp.Writer) {
	if n > 0 {
		changed(t, did)
	}
	w.Int(int64(n))
}

// store puts a result under a key, or deletes the key if the result is empty, and answers
// how much there is.
func store(t *keyspace.Txn, did event, result keyspace.Collection, w *resp.Writer) {
	if result.Len() > 0 {
		t.Set(did.key, result, 0)
		t.Notify(did.class, did.name, did.key)
	} else {
		remove(t, did.key)
	}
	w.Int(int64(result.Len()))
}

// startScan reads the arguments of SSCAN and ZSCAN and finds the collection. If there is
// none it writes the answer itself, and ok is false.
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
	if !ok { // then Redis does not look at the options
		w.BulkString("0")
		w.Array(0)
		return c, o, false, nil
	}
	o, err = parseScanOptions(args[3:], false)
	o.cursor = cursor
	return c, o, err == nil, err
}

// firstOf returns the first of some keys that exists, and its value for popping members. If
// none exists it answers null, and ok is false.
func firstOf[V keyspace.Collection](t *keyspace.Txn, keys Args, w *resp.Writer) (key []byte, c V, ok bool, err error) {
	for _, key := range keys {
		if c, ok, err = keyspace.Edit[V](t, key); ok || err != nil {
			return key, c, ok, err
		}
	}
	t.Empty = true
	w.NullArray()
	return nil, c, false, nil
}

// popOptions are the arguments of LMPOP and ZMPOP: which keys, which end, how many.
type popOptions struct {
	keys  Args
	last  bool
	count int64
}

// parsePopFirst reads them, from the number of keys on. first and last are the words for
// the two ends.
func parsePopFirst(args Args, first, last string) (o popOptions, err error) {
	n, err := atLeast(args[0], 1, resp.ErrNumKeys)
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
	if o.count, err = atLeast(rest[1], 1, resp.ErrCount); err == nil && len(rest) > 2 {
		err = resp.ErrSyntax
	}
	return o, err
}

// countedKeys are keys whose number is the argument at an index.
func countedKeys(at int, f spec.KeyFlags) []spec.KeySpec {
	return []spec.KeySpec{{Flags: f, Index: at, KeyCount: true, FirstKey: 1, Step: 1}}
}

// allButLast are keys from the first argument to the last but one.
func allButLast(f spec.KeyFlags) []spec.KeySpec {
	return []spec.KeySpec{{Flags: f, Index: 1, Last: -2, Step: 1}}
}
