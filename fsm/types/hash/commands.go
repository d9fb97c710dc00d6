package hash

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

func commands() []command.Command {
	return []command.Command{
		// commands.go
		declHDel, declHExists, declHGet, declHGetAll, declHKeys, declHLen, declHMGet,
		declHMSet, declHSet, declHSetNX, declHStrLen, declHVals,
		// commands_number.go
		declHIncrBy, declHIncrByFloat,
		// commands_scan.go
		declHRandField, declHScan,
		// commands_expire.go
		declHExpire, declHExpireAt, declHExpireTime, declHPersist, declHPExpire,
		declHPExpireAt, declHPExpireTime, declHPTTL, declHTTL,
		// commands_getset.go
		declHGetDel, declHGetEx, declHSetEx,
		// commands_import.go
		declHImport,
	}
}

var declHDel = command.Command{
	Command: spec.Command{
		Name: "HDEL", Syntax: "key field [field ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RW | spec.Delete), Flags: spec.Fast,
		Since: "2.0.0", Cost: "O(N) with N the number of fields to remove",
		Summary: "Removes fields of a hash. Deletes the key if no fields remain.",
	},
	Write:       cmdHDel,
	Effects:     asFields,
	OnlyDeletes: true,
}

func cmdHDel(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	h, err := Edit(t, args[1])
	if err != nil {
		return err
	}
	n := 0
	for _, field := range args[2:] {
		if h.Delete(field) {
			n++
		}
	}
	if gone := h.Done(); n > 0 {
		h.Notify("hdel", gone)
	}
	w.Int(int64(n))
	return nil
}

var declHExists = command.Command{
	Command: spec.Command{
		Name: "HEXISTS", Syntax: "key field",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "2.0.0", Cost: "O(1)",
		Summary: "Returns whether a hash has a field.",
	},
	Read: cmdHExists,
}

func cmdHExists(v *keyspace.View, args command.Args, w *resp.Writer) error {
	h, err := Find(v, args[1])
	if err != nil {
		return err
	}
	_, ok := h.Get(args[2])
	command.WriteBool(w, ok)
	return nil
}

var declHGet = command.Command{
	Command: spec.Command{
		Name: "HGET", Syntax: "key field",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "2.0.0", Cost: "O(1)",
		Summary: "Returns the value of a field of a hash.",
	},
	Read: cmdHGet,
}

func cmdHGet(v *keyspace.View, args command.Args, w *resp.Writer) error {
	h, err := Find(v, args[1])
	if err != nil {
		return err
	}
	writeField(h, args[2], w)
	return nil
}

// writeField writes a field's value, or null if the field is missing.
func writeField(h View, name []byte, w *resp.Writer) {
	if f, ok := h.Get(name); ok {
		w.Bulk(f.Value)
	} else {
		w.Null()
	}
}

var declHGetAll = command.Command{
	Command: spec.Command{
		Name: "HGETALL", Syntax: "key",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output_order"},
		Since: "2.0.0", Cost: "O(N) with N the number of fields",
		Summary: "Returns all fields of a hash with their values.",
	},
	Read: cmdHGetAll,
}

func cmdHGetAll(v *keyspace.View, args command.Args, w *resp.Writer) error {
	h, err := Find(v, args[1])
	if err != nil {
		return err
	}
	w.Map(h.Len())
	h.Each(func(f Field) {
		w.Bulk(f.Name)
		w.Bulk(f.Value)
	})
	return nil
}

var declHKeys = command.Command{
	Command: spec.Command{
		Name: "HKEYS", Syntax: "key",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output_order"},
		Since: "2.0.0", Cost: "O(N) with N the number of fields",
		Summary: "Returns the names of all fields of a hash.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return writeHashFields(v, args[1], w, func(f Field) []byte { return f.Name })
	},
}

// writeHashFields replies with an array that holds part(f) for every field f of the hash.
func writeHashFields(v *keyspace.View, key []byte, w *resp.Writer, part func(Field) []byte) error {
	h, err := Find(v, key)
	if err != nil {
		return err
	}
	w.Array(h.Len())
	h.Each(func(f Field) { w.Bulk(part(f)) })
	return nil
}

var declHLen = command.Command{
	Command: spec.Command{
		Name: "HLEN", Syntax: "key",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "2.0.0", Cost: "O(1)",
		Summary: "Returns the number of fields of a hash.",
	},
	Read: cmdHLen,
}

func cmdHLen(v *keyspace.View, args command.Args, w *resp.Writer) error {
	h, err := Find(v, args[1])
	if err != nil {
		return err
	}
	w.Int(int64(h.Len()))
	return nil
}

var declHMGet = command.Command{
	Command: spec.Command{
		Name: "HMGET", Syntax: "key field [field ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "2.0.0", Cost: "O(N) with N the number of fields asked for",
		Summary: "Returns the values of fields of a hash.",
	},
	Read: cmdHMGet,
}

func cmdHMGet(v *keyspace.View, args command.Args, w *resp.Writer) error {
	h, err := Find(v, args[1])
	if err != nil {
		return err
	}
	w.Array(len(args) - 2)
	for _, name := range args[2:] {
		writeField(h, name, w)
	}
	return nil
}

var declHMSet = command.Command{
	Command: spec.Command{
		Name: "HMSET", Syntax: "key field value [field value ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM | spec.Fast, AlwaysModifies: true,
		Since: "2.0.0", Cost: "O(N) with N the number of fields to set",
		Deprecated: "since 4.0.0; `HSET` with multiple field-value pairs",
		Summary:    "Sets fields of a hash. The hash is created if needed.",
	},
	Write:   cmdHMSet,
	Grows:   hashConversionGrowth,
	Effects: command.AsVerbatim,
}

func cmdHMSet(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	if _, err := setFields(t, args); err != nil {
		return err
	}
	w.OK()
	return nil
}

var declHSet = command.Command{
	Command: spec.Command{
		Name: "HSET", Syntax: "key field value [field value ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM | spec.Fast, AlwaysModifies: true,
		Since: "2.0.0", Cost: "O(N) with N the number of fields to set",
		Summary: "Sets fields of a hash. The hash is created if needed.",
	},
	Write:   cmdHSet,
	Grows:   hashConversionGrowth,
	Effects: command.AsVerbatim,
}

func cmdHSet(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	n, err := setFields(t, args)
	if err != nil {
		return err
	}
	w.Int(n)
	return nil
}

// setFields sets the field-value pairs of HSET, clearing their expiry, and returns the number of
// new fields.
func setFields(t *keyspace.Txn, args command.Args) (created int64, err error) {
	if len(args)%2 != 0 {
		return 0, resp.WrongArity(string(args[0]))
	}
	h, err := Edit(t, args[1])
	if err != nil {
		return 0, err
	}
	for pairs := args[2:]; len(pairs) > 0; pairs = pairs[2:] {
		if h.Set(Field{Name: pairs[0], Value: pairs[1]}) {
			created++
		}
	}
	h.Done()
	h.Notify("hset", false)
	return created, nil
}

// hashConversionGrowth accounts for converting a small hash to the large encoding.
func hashConversionGrowth(v *keyspace.View, args command.Args) int64 {
	growth, _ := conversionGrowth(v, args[1])
	return int64(growth)
}

var declHSetNX = command.Command{
	Command: spec.Command{
		Name: "HSETNX", Syntax: "key field value",
		Group: spec.Hash, Keys: spec.OneKey(spec.RW | spec.Insert), Flags: spec.DenyOOM | spec.Fast,
		Since: "2.0.0", Cost: "O(1)",
		Summary: "Sets a hash field, unless it already exists.",
	},
	Write:   cmdHSetNX,
	Grows:   hashConversionGrowth,
	Effects: command.AsVerbatim,
}

func cmdHSetNX(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	h, err := Edit(t, args[1])
	if err != nil {
		return err
	}
	_, exists := h.Get(args[2])
	if !exists {
		h.Set(Field{Name: args[2], Value: args[3]})
		h.Done()
		h.Notify("hset", false)
	}
	command.WriteBool(w, !exists)
	return nil
}

var declHStrLen = command.Command{
	Command: spec.Command{
		Name: "HSTRLEN", Syntax: "key field",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO), Flags: spec.Fast,
		Since: "3.2.0", Cost: "O(1)",
		Summary: "Returns the length of a field's value, or 0 if there is no such field.",
	},
	Read: cmdHStrLen,
}

func cmdHStrLen(v *keyspace.View, args command.Args, w *resp.Writer) error {
	h, err := Find(v, args[1])
	if err != nil {
		return err
	}
	f, _ := h.Get(args[2])
	w.Int(int64(len(f.Value)))
	return nil
}

var declHVals = command.Command{
	Command: spec.Command{
		Name: "HVALS", Syntax: "key",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO | spec.Access),
		Tips:  []string{"nondeterministic_output_order"},
		Since: "2.0.0", Cost: "O(N) with N the number of fields",
		Summary: "Returns the values of all fields of a hash.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return writeHashFields(v, args[1], w, func(f Field) []byte { return f.Value })
	},
}
