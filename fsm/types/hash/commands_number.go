package hash

import (
	"bytes"
	"math"
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

var declHIncrBy = command.Command{
	Command: spec.Command{
		Name: "HINCRBY", Syntax: "key field increment",
		Group: spec.Hash, Keys: spec.OneKey(spec.RW | spec.Access | spec.Update), Flags: spec.DenyOOM | spec.Fast, AlwaysModifies: true,
		Since: "2.0.0", Cost: "O(1)",
		Summary: "Adds a number to the integer in a field of a hash. A missing field counts as 0.",
	},
	Write:   cmdHIncrBy,
	Grows:   hashConversionGrowth,
	Effects: command.AsVerbatim,
}

func cmdHIncrBy(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	delta, err := command.ParseInt(args[3])
	if err != nil {
		return err
	}
	h, err := Edit(t, args[1])
	if err != nil {
		return err
	}
	var old int64
	f, found := h.Get(args[2])
	if found {
		var ok bool
		if old, ok = decimal.ParseInt(f.Value); !ok {
			return errHashNotInteger
		}
	}
	if delta > 0 && old > math.MaxInt64-delta || delta < 0 && old < math.MinInt64-delta {
		return resp.ErrOverflow
	}
	var buf [20]byte
	h.Set(Field{Name: args[2], Value: strconv.AppendInt(buf[:0], old+delta, 10), Expires: f.Expires})
	h.Done()
	h.Notify("hincrby", false)
	w.Int(old + delta)
	return nil
}

var declHIncrByFloat = command.Command{
	Command: spec.Command{
		Name: "HINCRBYFLOAT", Syntax: "key field increment",
		Group: spec.Hash, Keys: spec.OneKey(spec.RW | spec.Access | spec.Update), Flags: spec.DenyOOM | spec.Fast, AlwaysModifies: true,
		Since: "2.6.0", Cost: "O(1)",
		Summary: "Increments a hash field by a floating-point number. A missing field counts as 0.",
	},
	Write: cmdHIncrByFloat,
	Grows: func(v *keyspace.View, args command.Args) int64 {
		h, err := Find(v, args[1])
		if err != nil {
			return 0
		}
		old, _ := h.Get(args[2])
		return hashConversionGrowth(v, args) + command.SumGrowth(old.Value, args[3])
	},
	// With an exponent or hexadecimal digits, a short increment can stand for a long number.
	GrowsAgain: func(args command.Args) bool { return bytes.ContainsAny(args[3], "eExX") },
	Effects:    asFields,
}

func cmdHIncrByFloat(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	delta, err := command.LongDoubleArg(&t.View, args[3])
	switch {
	case err != nil:
		return err
	case delta.Inf:
		return errValueNaNOrInf
	}
	h, err := Edit(t, args[1])
	if err != nil {
		return err
	}
	old := cfloat.LongDouble{}
	f, found := h.Get(args[2])
	if found {
		if old, err = command.LongDoubleArg(&t.View, f.Value); err != nil {
			return errHashNotFloat
		}
	}
	sum, err := old.Plus(delta)
	if err != nil {
		return err
	}
	t.Spend(sum.FormatSteps())
	value := sum.Append(nil)
	h.Set(Field{Name: args[2], Value: value, Expires: f.Expires})
	h.Done()
	h.Notify("hincrbyfloat", false)
	w.Bulk(value)
	return nil
}
