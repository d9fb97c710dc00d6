package commands

import (
	"math"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// dump writes values of a type to payloads and reads them back. Each type except strings
// has its own file, such as dump_hash.go.
type dump struct {
	kind rdb.Kind
	// append appends the payload of the value under a key, which must be of this type.
	append func(v *keyspace.View, key, dst []byte) []byte
	// make returns the value in an object, or nil if that is invalid, for example if it
	// has a member twice. A value without members means that all its fields have expired.
	make func(t *keyspace.Txn, o *rdb.Object) keyspace.Collection
}

// dumps are indexed by type. Strings have none.
var dumps = [...]dump{
	keyspace.Hash:   dumpHash,
	keyspace.List:   dumpList,
	keyspace.Set:    dumpSet,
	keyspace.Stream: dumpStream,
	keyspace.ZSet:   dumpZSet,
}

var declDump = Command{
	Command: spec.Command{
		Name: "DUMP", Syntax: "key",
		Group: spec.Generic, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output"},
		Since: "2.6.0", Cost: "O(N) with N the size of the value",
		Summary: "Returns a value in Redis's serialized form, for RESTORE here or in Redis.",
	},
	From: 3,
	Read: cmdDump,
}

func cmdDump(v *keyspace.View, args Args, w *resp.Writer) error {
	e, ok := v.Get(args[1])
	if !ok {
		w.Null()
		return nil
	}
	w.Bulk(dumped(v, args[1], e))
	return nil
}

// dumped returns the reply of DUMP for an entry.
func dumped(v *keyspace.View, key []byte, e keyspace.Entry) []byte {
	if text, isText := e.Text(); isText {
		return rdb.AppendString(nil, text.AppendTo(make([]byte, 0, text.Len()), 0, text.Len()))
	}
	return dumps[e.Type()].append(v, key, nil)
}

const restoreSyntax = "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]"

var declRestore = Command{
	Command: spec.Command{
		Name: "RESTORE", Syntax: restoreSyntax,
		Group: spec.Generic, Keys: spec.OneKey(spec.OW | spec.Update), Flags: spec.DenyOOM, Categories: spec.CatDangerous,
		Since: "2.6.0", Cost: "O(N) with N the size of the value, O(N*log(N)) for sorted sets",
		Summary: "Creates a key from the reply of a DUMP, also of Redis up to 7.4.",
	},
	From:  3,
	Write: cmdRestore,
	Grows: growsByRestore,
}

var declRestoreAsking = Command{
	Command: spec.Command{
		Name: "RESTORE-ASKING", Syntax: restoreSyntax,
		Group: spec.Server, Keys: spec.OneKey(spec.OW | spec.Update), Flags: spec.DenyOOM | spec.Asking,
		Categories: spec.CatKeyspace | spec.CatDangerous, NoGroupCategory: true,
		Since: "3.0.0", Cost: "O(N) with N the size of the value, O(N*log(N)) for sorted sets",
		Summary: "Does the same as RESTORE. Redis's MIGRATE sends it.",
	},
	From:  3,
	Write: cmdRestore,
	Grows: growsByRestore,
}

// restoring are RESTORE's options.
type restoring struct{ replace, absolute bool }

// cmdRestore accepts IDLETIME and FREQ but ignores them: how often keys are used is not
// stored (see OBJECT).
func cmdRestore(t *keyspace.Txn, args Args, w *resp.Writer) error {
	how, err := restoreOptions(args)
	if err != nil {
		return err
	}
	if !how.replace && t.Exists(args[1]) {
		return resp.ErrBusyKey
	}
	at, err := integer(args[2])
	switch {
	case err != nil:
		return err
	case at < 0:
		return resp.ErrRestoreTTL
	}
	ends, gone := restoredEnd(t, at, how.absolute)
	if !soundPayload(&t.View, args[3]) {
		return resp.ErrPayload
	}
	o, err := decodePayload(&t.View, args[3])
	if err != nil {
		return resp.ErrBadFormat
	}
	var value keyspace.Collection
	if o.Kind != rdb.String {
		if value = restored(t, o); value == nil {
			return resp.ErrBadFormat
		}
	}
	if gone || value != nil && value.Len() == 0 && o.Kind != rdb.Stream {
		remove(t, args[1]) // if the key never existed, it has not changed
		w.OK()
		return nil
	}
	replaces := t.Exists(args[1])
	if value == nil {
		t.SetString(args[1], o.Items[0], ends)
	} else {
		t.Set(args[1], value, ends)
	}
	if replaces { // in Redis, the old value is deleted first
		t.Notify(keyspace.Creations, "new", args[1])
	}
	t.Notify(keyspace.Generic, "restore", args[1])
	w.OK()
	return nil
}

// soundPayload says whether a payload has the right checksum, and a version that all members read.
func soundPayload(v *keyspace.View, payload []byte) bool {
	if v.ClusterVersion < Moving {
		return rdb.Check74(payload) == nil
	}
	return rdb.Check(payload) == nil
}

func decodePayload(v *keyspace.View, payload []byte) (*rdb.Object, error) {
	if v.ClusterVersion < Moving {
		return rdb.Decode74(payload, keyspace.MaxString)
	}
	return rdb.Decode(payload, rdb.Room)
}

// restoredEnd returns the deadline for a number of milliseconds, 0 for none, and whether
// it has passed.
func restoredEnd(t *keyspace.Txn, ms int64, absolute bool) (d keyspace.Deadline, gone bool) {
	switch {
	case ms == 0:
		return 0, false
	case absolute:
		d = atWall(t, ms)
	case tooLong(t, ms): // an overflow counts as passed, as in Redis
		return 0, true
	default:
		d = keyspace.Deadline(t.Now() + ms)
	}
	return d, t.ByLog(d) <= t.Logged()
}

func restored(t *keyspace.Txn, o *rdb.Object) keyspace.Collection {
	for i := range dumps {
		if dumps[i].make != nil && dumps[i].kind == o.Kind {
			return dumps[i].make(t, o)
		}
	}
	return nil
}

func restoreOptions(args Args) (how restoring, err error) {
	idle, freq := false, false
	for i := 4; i < len(args); i++ {
		more := i+1 < len(args)
		switch {
		case is(args[i], "REPLACE"):
			how.replace = true
		case is(args[i], "ABSTTL"):
			how.absolute = true
		case is(args[i], "IDLETIME") && more && !freq:
			i++
			idle, err = true, bounded(args[i], math.MaxInt64, resp.ErrRestoreIdle)
		case is(args[i], "FREQ") && more && !idle:
			i++
			freq, err = true, bounded(args[i], math.MaxUint8, resp.ErrRestoreFreq)
		default:
			err = resp.ErrSyntax
		}
		if err != nil {
			return how, err
		}
	}
	return how, nil
}

// bounded checks that an argument is a number from 0 to most.
func bounded(arg []byte, most int64, outside resp.Error) error {
	n, err := integer(arg)
	if err == nil && (n < 0 || n > most) {
		err = outside
	}
	return err
}

// growsByRestore unpacks the payload, because nothing else shows how large the value
// gets. For each member it adds the largest overhead of any type.
func growsByRestore(v *keyspace.View, args Args) int64 {
	const key = 256
	if !soundPayload(v, args[3]) {
		return 0
	}
	o, err := decodePayload(v, args[3])
	if err != nil {
		return 0
	}
	n := int64(key)
	for _, b := range o.Items {
		n += 2*int64(len(b)) + int64(len(b))/4 + recordMost
	}
	if o.Kind == rdb.Stream {
		n += streamGrowth(o.Stream)
	}
	return n
}

// recordMost is more than a record of any table takes besides its bytes.
const recordMost = 128
