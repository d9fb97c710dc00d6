package str

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

var declDecr = command.Command{
	Command: spec.Command{
		Name: "DECR", Syntax: "key",
		Group: spec.String, Keys: spec.OneKey(spec.RW | spec.Access | spec.Update), Flags: spec.DenyOOM | spec.Fast, AlwaysModifies: true,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Subtracts 1 from the integer stored under a key. A missing key counts as 0.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return increment(t, args[1], -1, w) },
	Effects: command.AsVerbatim,
}

var declDecrBy = command.Command{
	Command: spec.Command{
		Name: "DECRBY", Syntax: "key decrement",
		Group: spec.String, Keys: spec.OneKey(spec.RW | spec.Access | spec.Update), Flags: spec.DenyOOM | spec.Fast, AlwaysModifies: true,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Subtracts a number from the integer stored under a key. A missing key counts as 0.",
	},
	Write:   cmdDecrBy,
	Effects: command.AsVerbatim,
}

func cmdDecrBy(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	n, err := command.ParseInt(args[2])
	if err != nil {
		return err
	}
	if n == math.MinInt64 { // cannot be negated
		return errDecrOverflow
	}
	return increment(t, args[1], -n, w)
}

var declIncr = command.Command{
	Command: spec.Command{
		Name: "INCR", Syntax: "key",
		Group: spec.String, Keys: spec.OneKey(spec.RW | spec.Access | spec.Update), Flags: spec.DenyOOM | spec.Fast, AlwaysModifies: true,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Adds 1 to the integer stored under a key. A missing key counts as 0.",
	},
	Write:   func(t *keyspace.Txn, args command.Args, w *resp.Writer) error { return increment(t, args[1], 1, w) },
	Effects: command.AsVerbatim,
}

var declIncrBy = command.Command{
	Command: spec.Command{
		Name: "INCRBY", Syntax: "key increment",
		Group: spec.String, Keys: spec.OneKey(spec.RW | spec.Access | spec.Update), Flags: spec.DenyOOM | spec.Fast, AlwaysModifies: true,
		Since: "1.0.0", Cost: "O(1)",
		Summary: "Adds a number to the integer stored under a key. A missing key counts as 0.",
	},
	Write:   cmdIncrBy,
	Effects: command.AsVerbatim,
}

func cmdIncrBy(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	n, err := command.ParseInt(args[2])
	if err != nil {
		return err
	}
	return increment(t, args[1], n, w)
}

var declIncrByFloat = command.Command{
	Command: spec.Command{
		Name: "INCRBYFLOAT", Syntax: "key increment",
		Group: spec.String, Keys: spec.OneKey(spec.RW | spec.Access | spec.Update), Flags: spec.DenyOOM | spec.Fast, AlwaysModifies: true,
		Since: "2.6.0", Cost: "O(1)",
		Summary: "Increments the value of a key by a floating-point number. A missing key counts as 0.",
	},
	Write: cmdIncrByFloat,
	Grows: func(v *keyspace.View, args command.Args) int64 {
		old, _, _ := v.String(args[1])
		return command.SumGrowth(old.Chunk(0), args[2])
	},
	Effects: asFloatSum,
}

func cmdIncrByFloat(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	text, found, err := t.String(args[1])
	if err != nil {
		return err
	}
	old := cfloat.LongDouble{}
	if found {
		if text.Len() > cfloat.MaxLongDoubleLen {
			return resp.ErrNotFloat
		}
		if old, err = command.LongDoubleArg(&t.View, text.Bytes()); err != nil {
			return err
		}
	}
	delta, err := command.LongDoubleArg(&t.View, args[2])
	if err != nil {
		return err
	}
	sum, err := old.Plus(delta)
	if err != nil {
		return err
	}
	t.Spend(sum.FormatSteps())
	value := sum.Append(nil)
	t.SetString(args[1], value, command.ExpiryOf(t, args[1]))
	t.Notify(keyspace.Strings, "incrbyfloat", args[1])
	w.Bulk(value)
	return nil
}

// increment adds delta to the integer at key, preserving its expiry.
func increment(t *keyspace.Txn, key []byte, delta int64, w *resp.Writer) error {
	e, found := t.Get(key)
	var old int64
	if found {
		text, ok := e.Text()
		if !ok {
			return resp.ErrWrongType
		}
		if old, ok = text.Int(); !ok {
			return resp.ErrNotInteger
		}
	}
	if delta > 0 && old > math.MaxInt64-delta || delta < 0 && old < math.MinInt64-delta {
		return resp.ErrOverflow
	}
	t.SetInt(key, old+delta, e.ExpireAt())
	t.Notify(keyspace.Strings, "incrby", key)
	w.Int(old + delta)
	return nil
}
