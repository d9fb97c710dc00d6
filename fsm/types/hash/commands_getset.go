package hash

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// This file implements the Redis 8 commands that get or set fields together with their expiry.
// Source: redis/src/t_hash.c:hgetdelCommand, hgetexCommand, hsetexCommand, and the replies of Redis
// 8.8.

var declHGetDel = command.Command{
	Command: spec.Command{
		Name: "HGETDEL", Syntax: "key FIELDS numfields field [field ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RW | spec.Access | spec.Delete), Flags: spec.Fast,
		Since: "8.0.0", Cost: "O(N) with N the number of fields given",
		Summary: "Returns fields of a hash and removes them. Deletes the key if no fields remain.",
	},
	From:    feature.Import,
	Write:   cmdHGetDel,
	Effects: asFields,
}

func cmdHGetDel(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	h, err := Edit(t, args[1])
	if err != nil {
		return err
	}
	names, err := parseFields(args[2:], errFieldsPositive)
	if err != nil {
		return err
	}
	if err := reserveFields(&t.View, h.View, names); err != nil {
		return err
	}
	w.Array(len(names))
	removed := false
	for _, name := range names {
		f, ok := h.Get(name)
		if !ok {
			w.Null()
			continue
		}
		command.SpendOnReply(&t.View, len(f.Value))
		w.Bulk(f.Value)
		removed = h.Delete(name)
	}
	if gone := h.Done(); removed {
		h.Notify("hdel", gone)
	}
	return nil
}

var declHGetEx = command.Command{
	Command: spec.Command{
		Name: "HGETEX",
		Syntax: "key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST] " +
			"FIELDS numfields field [field ...]",
		Group: spec.Hash, Flags: spec.Fast,
		Keys: []spec.KeySpec{{
			Flags: spec.RW | spec.Access | spec.Update, Index: 1, Step: 1, Notes: "RW and UPDATE because it changes the TTL",
		}},
		Since: "8.0.0", Cost: "O(N) with N the number of fields given",
		Summary: "Returns hash fields and optionally sets or removes their expiry.",
	},
	From:    feature.Import,
	Write:   cmdHGetEx,
	Grows:   fieldExpiryGrowth,
	Effects: asFields,
}

func cmdHGetEx(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	h, err := Edit(t, args[1])
	if err != nil {
		return err
	}
	o, err := parseFieldOptions(t, args, false)
	if err != nil {
		return err
	}
	if err := reserveFields(&t.View, h.View, o.fields); err != nil {
		return err
	}
	w.Array(len(o.fields))
	event := ""
	for _, name := range o.fields {
		f, ok := h.Get(name)
		if !ok {
			w.Null()
			continue
		}
		command.SpendOnReply(&t.View, len(f.Value))
		w.Bulk(f.Value)
		switch {
		case o.persist && f.Expires != 0:
			h.SetExpiry(name, 0)
			event = "hpersist"
		case o.timed && o.at <= t.Logged():
			h.Expire(name)
			event = "hdel"
		case o.timed:
			h.SetExpiry(name, o.at)
			event = "hexpire"
		}
	}
	if gone := h.Done(); event != "" {
		h.Notify(event, gone)
	}
	return nil
}

var declHSetEx = command.Command{
	Command: spec.Command{
		Name:   "HSETEX",
		Syntax: "key [NX | XX] [FNX | FXX] " + command.SetExpiryOptions + " FIELDS numfields field value [field value ...]",
		Group:  spec.Hash, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM | spec.Fast,
		Since: "8.0.0", Cost: "O(N) with N the number of fields to set",
		Summary: "Sets hash fields and their expiry, optionally only if none or all of them exist.",
	},
	From:    feature.Import,
	Write:   cmdHSetEx,
	Grows:   expiringFieldGrowth,
	Effects: asFields,
}

// expiringFieldGrowth estimates the memory that HSETEX adds. It includes a second copy of the
// arguments, because a large hash stores the name of an expiring field twice.
func expiringFieldGrowth(v *keyspace.View, args command.Args) int64 {
	n := timedConversionGrowth(v, args[1])
	for _, arg := range args[2:] {
		n += len(arg) * 5 / 4 // the allocator rounds up
	}
	return int64(n)
}

func cmdHSetEx(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	o, err := parseFieldOptions(t, args, true)
	if err != nil {
		return err
	}
	h, err := Edit(t, args[1])
	if err != nil {
		return err
	}
	if o.nx && h.Exists() || o.xx && !h.Exists() {
		w.Int(0)
		return nil
	}
	for i := 0; i < len(o.fields) && (o.ifNone || o.ifAll); i += 2 {
		if _, exists := h.Get(o.fields[i]); exists != o.ifAll {
			w.Int(0)
			return nil
		}
	}
	expired := o.timed && o.at <= t.Logged()
	for i := 0; i < len(o.fields); i += 2 {
		f := Field{Name: o.fields[i], Value: o.fields[i+1]}
		if o.keep {
			old, _ := h.Get(f.Name)
			f.Expires = old.Expires
		} else if !expired {
			f.Expires = o.at
		}
		h.Set(f)
	}
	h.Done()
	h.Notify("hset", false)
	w.Int(1)
	if expired {
		return removePairs(t, args[1], o.fields, h.names)
	}
	if o.timed {
		h.Notify("hexpire", false)
	}
	return nil
}

// removePairs deletes the fields that HSETEX just set with an expiry in the past. As in Redis,
// subscribers see an hset event followed by an hdel event for the same names.
func removePairs(t *keyspace.Txn, key []byte, pairs command.Args, names [][]byte) error {
	h, err := Edit(t, key)
	if err != nil {
		return err
	}
	for i := 0; i < len(pairs); i += 2 {
		h.Expire(pairs[i])
	}
	h.names = names
	h.Notify("hdel", h.Done())
	return nil
}

// fieldOptions are the arguments of HGETEX and HSETEX.
type fieldOptions struct {
	fields        command.Args // names, each followed by a value for HSETEX
	at            int64        // log time; valid if timed
	timed         bool
	keep, persist bool
	ifNone, ifAll bool // FNX and FXX
	nx, xx        bool // conditions on the key, as in Valkey
}

// parseFieldOptions parses the arguments of HGETEX, or of HSETEX if isSet is true. Options may
// follow the fields.
func parseFieldOptions(t *keyspace.Txn, args command.Args, isSet bool) (o fieldOptions, err error) {
	width, errConflict := 1, errOneTimeOrPersist
	if isSet {
		width, errConflict = 2, errOneTimeOrKeep
	}
	for i := 2; i < len(args); i++ {
		word := args[i]
		expiry, timed := command.ExpiryOption(word)
		keep, persist := isSet && command.Is(word, "KEEPTTL"), !isSet && command.Is(word, "PERSIST")
		switch {
		case command.Is(word, "FIELDS"):
			if o.fields != nil {
				return o, errFieldsTwice
			}
			if i+1 == len(args) {
				return o, resp.WrongArity(string(args[0]))
			}
			if o.fields, err = countedFields(args[i+1:], width); err != nil {
				return o, err
			}
			i += 1 + len(o.fields)
		case (timed || keep || persist) && (o.timed || o.keep || o.persist):
			return o, errConflict
		case timed:
			if i++; i == len(args) {
				return o, errNoExpireTime
			}
			if o.at, err = fieldExpiry(t, args[0], args[i], expiry); err != nil {
				return o, err
			}
			o.timed = true
		case keep || persist:
			o.keep, o.persist = keep, persist
		case isSet && (command.Is(word, "FNX") || command.Is(word, "FXX")):
			if o.ifNone || o.ifAll {
				return o, errOneFieldCondition
			}
			o.ifNone, o.ifAll = command.Is(word, "FNX"), command.Is(word, "FXX")
		case isSet && (command.Is(word, "NX") || command.Is(word, "XX")) && t.ClusterVersion >= feature.Redis88:
			if o.nx, o.xx = o.nx || command.Is(word, "NX"), o.xx || command.Is(word, "XX"); o.nx && o.xx {
				return o, resp.ErrSyntax
			}
		default:
			return o, errUnknownFieldOption(word)
		}
	}
	if o.fields == nil {
		return o, errFieldsMissing
	}
	return o, nil
}

// countedFields parses the arguments after FIELDS: a count, then width arguments per field.
func countedFields(rest command.Args, width int) (command.Args, error) {
	n, err := command.ParseInt(rest[0])
	switch {
	case err != nil || n < 1 || n > math.MaxInt32:
		return nil, errFieldsInvalid
	case n > int64((len(rest)-1)/width):
		return nil, errFewFields
	}
	return rest[1 : 1+int(n)*width], nil
}

// reserveFields reserves a reply with the values of the named fields.
func reserveFields(v *keyspace.View, h View, names command.Args) error {
	steps := v.Steps
	for i := 0; i < len(names) && !v.Memory.Exceeded(); i++ {
		f, _ := h.Get(names[i])
		command.ReserveReply(v, len(f.Value)+command.BulkOverhead)
	}
	v.Steps = steps // the handler charges for its own lookups
	return command.MemoryError(v)
}
