package hash

import (
	"errors"
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// This file implements the field expiry commands of Redis 7.4. Source:
// redis/src/t_hash.c:hexpireGenericCommand, httlGenericCommand, hpersistCommand.

var declHExpire = command.Command{
	Command: spec.Command{
		Name: "HEXPIRE", Syntax: "key seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM | spec.Fast,
		Since: "7.4.0", Cost: "O(N) with N the number of fields given",
		Summary: "Sets the time to live of fields of a hash, in seconds.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return expireFields(t, args, command.ExpiryArg{Unit: 1000, Relative: true}, w)
	},
	Grows:   fieldExpiryGrowth,
	Effects: asFields,
}

var declHExpireAt = command.Command{
	Command: spec.Command{
		Name: "HEXPIREAT", Differs: true, Syntax: "key unix-time-seconds [NX | XX | GT | LT] FIELDS numfields field [field ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM | spec.Fast,
		Since: "7.4.0", Cost: "O(N) with N the number of fields given",
		Summary: "Sets the Unix time in seconds at which fields of a hash expire.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return expireFields(t, args, command.ExpiryArg{Unit: 1000}, w)
	},
	Grows:   fieldExpiryGrowth,
	Effects: asFields,
}

var declHExpireTime = command.Command{
	Command: spec.Command{
		Name: "HEXPIRETIME", Syntax: "key FIELDS numfields field [field ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "7.4.0", Cost: "O(N) with N the number of fields given",
		Summary: "Returns the Unix times in seconds at which fields of a hash expire.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return writeFieldTimes(v, args, w, func(d keyspace.Deadline) int64 { return secondsUp(v.ByWall(d)) })
	},
}

var declHPersist = command.Command{
	Command: spec.Command{
		Name: "HPERSIST", Syntax: "key FIELDS numfields field [field ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.Fast,
		Since: "7.4.0", Cost: "O(N) with N the number of fields given",
		Summary: "Removes the expiry of hash fields.",
	},
	Write:   cmdHPersist,
	Effects: asFields,
}

func cmdHPersist(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	h, err := Edit(t, args[1])
	if err != nil {
		return err
	}
	names, err := parseFields(args[2:], errFieldsPositive)
	if err != nil {
		return err
	}
	w.Array(len(names))
	n := 0
	for _, name := range names {
		f, ok := h.Get(name)
		switch {
		case !ok:
			w.Int(noSuchField)
		case f.Expires == 0:
			w.Int(neverExpires)
		default:
			h.SetExpiry(name, 0)
			n++
			w.Int(1)
		}
	}
	if h.Done(); n > 0 {
		h.Notify("hpersist", false)
	}
	return nil
}

var declHPExpire = command.Command{
	Command: spec.Command{
		Name: "HPEXPIRE", Syntax: "key milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM | spec.Fast,
		Since: "7.4.0", Cost: "O(N) with N the number of fields given",
		Summary: "Sets the time to live of fields of a hash, in milliseconds.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return expireFields(t, args, command.ExpiryArg{Unit: 1, Relative: true}, w)
	},
	Grows:   fieldExpiryGrowth,
	Effects: asFields,
}

var declHPExpireAt = command.Command{
	Command: spec.Command{
		Name: "HPEXPIREAT", Differs: true, Syntax: "key unix-time-milliseconds [NX | XX | GT | LT] FIELDS numfields field [field ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RW | spec.Update), Flags: spec.DenyOOM | spec.Fast,
		Since: "7.4.0", Cost: "O(N) with N the number of fields given",
		Summary: "Sets the Unix time in milliseconds at which fields of a hash expire.",
	},
	Write: func(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
		return expireFields(t, args, command.ExpiryArg{Unit: 1}, w)
	},
	Grows:   fieldExpiryGrowth,
	Effects: asFields,
}

var declHPExpireTime = command.Command{
	Command: spec.Command{
		Name: "HPEXPIRETIME", Syntax: "key FIELDS numfields field [field ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Since: "7.4.0", Cost: "O(N) with N the number of fields given",
		Summary: "Returns the Unix times in milliseconds at which fields of a hash expire.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return writeFieldTimes(v, args, w, v.ByWall)
	},
}

var declHPTTL = command.Command{
	Command: spec.Command{
		Name: "HPTTL", Syntax: "key FIELDS numfields field [field ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Tips:  []string{"nondeterministic_output"},
		Since: "7.4.0", Cost: "O(N) with N the number of fields given",
		Summary: "Returns the remaining time to live of hash fields in milliseconds.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return writeFieldTimes(v, args, w, func(d keyspace.Deadline) int64 { return v.ByLog(d) - v.Now() })
	},
}

var declHTTL = command.Command{
	Command: spec.Command{
		Name: "HTTL", Syntax: "key FIELDS numfields field [field ...]",
		Group: spec.Hash, Keys: spec.OneKey(spec.RO | spec.Access), Flags: spec.Fast,
		Tips:  []string{"nondeterministic_output"},
		Since: "7.4.0", Cost: "O(N) with N the number of fields given",
		Summary: "Returns the remaining time to live of hash fields in seconds.",
	},
	Read: func(v *keyspace.View, args command.Args, w *resp.Writer) error {
		return writeFieldTimes(v, args, w, func(d keyspace.Deadline) int64 { return secondsUp(v.ByLog(d) - v.Now()) })
	},
}

// Replies for fields that have no expiry time.
const (
	noSuchField  = -2
	neverExpires = -1
)

// secondsUp converts milliseconds to seconds, rounding up. (The TTL command rounds to the nearest
// second instead.)
func secondsUp(ms int64) int64 { return (ms + 999) / 1000 }

// writeFieldTimes replies with convert(deadline) for each requested field.
func writeFieldTimes(v *keyspace.View, args command.Args, w *resp.Writer, convert func(keyspace.Deadline) int64) error {
	h, err := Find(v, args[1])
	if err != nil {
		return err
	}
	names, err := parseFields(args[2:], errFieldsPositive)
	if err != nil {
		return err
	}
	w.Array(len(names))
	for _, name := range names {
		f, ok := h.Get(name)
		switch {
		case !ok:
			w.Int(noSuchField)
		case f.Expires == 0:
			w.Int(neverExpires)
		default:
			w.Int(convert(keyspace.Deadline(f.Expires)))
		}
	}
	return nil
}

// parseFields parses "FIELDS numfields field [field ...]". It returns errCount if numfields is not
// a positive integer.
func parseFields(args command.Args, errCount resp.Error) (names command.Args, err error) {
	if len(args) < 2 || !command.Is(args[0], "FIELDS") {
		return nil, errNoFields
	}
	n, err := command.ParseInt(args[1])
	switch {
	case err != nil || n < 1:
		return nil, errCount
	case n != int64(len(args)-2):
		return nil, errFieldCount
	}
	return args[2:], nil
}

// expireFields implements HEXPIRE, HPEXPIRE, HEXPIREAT and HPEXPIREAT.
func expireFields(t *keyspace.Txn, args command.Args, expiry command.ExpiryArg, w *resp.Writer) error {
	h, err := Edit(t, args[1])
	if err != nil {
		return err
	}
	at, err := fieldExpiry(t, args[0], args[2], expiry)
	if err != nil {
		return err
	}
	parse := parseExpiringFields
	if t.ClusterVersion < feature.Redis88 {
		parse = parseExpiringFields74
	}
	cond, names, err := parse(args[3:])
	if err != nil {
		return err
	}
	w.Array(len(names))
	event := "" // all fields get the same time, hence the same event
	for _, name := range names {
		f, ok := h.Get(name)
		switch {
		case !ok:
			w.Int(noSuchField)
		case !cond.Allows(f.Expires, at):
			w.Int(0)
		case at <= t.Logged(): // includes 0, which SetExpiry would treat as no expiry
			h.Expire(name)
			event = "hdel"
			w.Int(2)
		default:
			h.SetExpiry(name, at)
			event = "hexpire"
			w.Int(1)
		}
	}
	if gone := h.Done(); event != "" {
		h.Notify(event, gone)
	}
	return nil
}

// parseExpiringFields parses the arguments after the time. As in Redis 8, a condition may follow
// the fields, and as in Valkey, XX may be combined with GT or LT.
func parseExpiringFields(args command.Args) (cond command.ExpireCondition, names command.Args, err error) {
	for ; len(args) > 0; args = args[1:] {
		if !command.Is(args[0], "FIELDS") {
			c, err := command.ParseExpireCondition(args[:1])
			if err != nil {
				return cond, nil, errUnknownFieldOption(args[0])
			}
			cond = command.ExpireCondition{NX: cond.NX || c.NX, XX: cond.XX || c.XX, GT: cond.GT || c.GT, LT: cond.LT || c.LT}
			continue
		}
		switch {
		case names != nil:
			return cond, nil, errFieldsTwice
		case len(args) < 3:
			return cond, nil, errFieldsTooShort
		}
		if names, err = countedFields(args[1:], 1); errors.Is(err, errFieldsInvalid) {
			err = errFieldsAboveZero
		}
		if err != nil {
			return cond, nil, err
		}
		args = args[1+len(names):]
	}
	switch {
	case names == nil:
		err = errFieldsMissing
	case cond.NX && (cond.XX || cond.GT || cond.LT), cond.GT && cond.LT:
		err = errFieldConditions
	}
	return cond, names, err
}

// parseExpiringFields74 is like parseExpiringFields, but accepts only one condition, before the
// fields.
func parseExpiringFields74(args command.Args) (cond command.ExpireCondition, names command.Args, err error) {
	if c, err := command.ParseExpireCondition(args[:1]); err == nil {
		cond, args = c, args[1:]
	}
	names, err = parseFields(args, errFieldsAboveZero)
	return cond, names, err
}

// maxFieldTime is the latest allowed field expiry. Redis reserves the higher bits. Source:
// redis/src/t_hash.c:HFE_MAX_ABS_TIME_MSEC.
const maxFieldTime = 1<<46 - 1

// latestFieldTime returns the latest expiry that a command may name. An imported command has no limit, because the
// source may be Valkey, which has none, and an import must accept whatever its source has run.
func latestFieldTime(v *keyspace.View) int64 {
	if v.Imported && v.ClusterVersion >= feature.Redis810 {
		return math.MaxInt64
	}
	return maxFieldTime
}

// fieldExpiry converts an expiry argument to log time; the Unix epoch yields 0. Field expiry times
// are always stored as log time, because otherwise every wall clock adjustment would change their
// order.
func fieldExpiry(t *keyspace.Txn, name, time []byte, expiry command.ExpiryArg) (int64, error) {
	n, err := command.ParseInt(time)
	switch {
	case err != nil:
		return 0, err
	case n < 0:
		return 0, errExpireNegative
	case n > latestFieldTime(&t.View)/expiry.Unit:
		return 0, resp.InvalidExpire(string(name))
	}
	n *= expiry.Unit
	if !expiry.Relative {
		return t.ByLog(command.WallDeadline(t, n)), nil
	}
	if n > max(0, maxFieldTime-t.Wall()) {
		return 0, resp.InvalidExpire(string(name))
	}
	return t.Now() + n, nil
}

// fieldExpiryGrowth accounts for adding expiry times to a hash.
func fieldExpiryGrowth(v *keyspace.View, args command.Args) int64 {
	_, growth := conversionGrowth(v, args[1])
	return int64(growth)
}
