package str

import (
	"bytes"
	"math"
	"math/big"
	"strconv"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
	"github.com/raftkv/raftkv/resp/spec"
)

var declIncrEx = command.Command{
	Command: spec.Command{
		Name: "INCREX",
		Syntax: "key [BYFLOAT float | BYINT integer] [SATURATE] [LBOUND lowerbound] [UBOUND upperbound] " +
			"[EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT unix-time-milliseconds | PERSIST] [ENX]",
		Group: spec.String, Keys: spec.OneKey(spec.RW | spec.Access | spec.Update), Flags: spec.DenyOOM | spec.Fast,
		Since: "8.8.0", Cost: "O(1)",
		Summary: "Adds to the number stored under a key, within bounds, and sets its expiry. Returns the number and the change.",
	},
	From:    feature.Redis88,
	Write:   cmdIncrEx,
	Grows:   func(*keyspace.View, command.Args) int64 { return cfloat.MaxLongDoubleLen },
	Effects: command.AsValues,
}

func cmdIncrEx(t *keyspace.Txn, args command.Args, w *resp.Writer) error {
	o, err := parseIncrEx(&t.View, args[2:])
	if err != nil {
		return err
	}
	var at keyspace.Deadline
	if o.expiry.Given() {
		if at, err = o.expiry.Deadline(t, "increx"); err != nil {
			return err
		}
	}
	key := args[1]
	old, found, err := t.String(key)
	if err != nil {
		return err
	}
	value, err := o.sum.add(&t.View, old, found, w)
	if value == nil || err != nil {
		return err
	}
	had := command.ExpiryOf(t, key)
	switch timed := o.expiry.Given() && !(o.enx && had != 0); {
	case timed && t.ByLog(at) <= t.Logged():
		command.Remove(t, key)
	case timed:
		t.SetString(key, value, at)
		t.Notify(keyspace.Strings, o.sum.event(), key)
		t.Notify(keyspace.Generic, "expire", key)
	case o.persist && had != 0:
		t.SetString(key, value, 0)
		t.Notify(keyspace.Strings, o.sum.event(), key)
		t.Notify(keyspace.Generic, "persist", key)
	default:
		t.SetString(key, value, had)
		t.Notify(keyspace.Strings, o.sum.event(), key)
	}
	return nil
}

// incrExOptions are the options of INCREX.
type incrExOptions struct {
	sum          boundedSum
	expiry       command.ExpiryArg
	persist, enx bool
}

// sumLimits are the unparsed limits of a boundedSum. A bound that was not given is nil.
type sumLimits struct {
	lower, upper *[]byte
	saturate     bool
}

// boundedSum is the arithmetic of INCREX for one kind of number.
type boundedSum interface {
	// limit parses and sets the limits.
	limit(*keyspace.View, sumLimits) error
	// add writes the reply and returns the value to store, or nil if the sum is out of bounds.
	add(v *keyspace.View, old keyspace.Text, found bool, w *resp.Writer) ([]byte, error)
	// event returns the name of the keyspace notification.
	event() string
}

// parseIncrEx parses the options of INCREX. Unlike SET, it rejects a repeated option.
func parseIncrEx(v *keyspace.View, args command.Args) (o incrExOptions, err error) {
	var l sumLimits
	for i := 0; i < len(args) && err == nil; i++ {
		switch word, more := args[i], i+1 < len(args); {
		case command.Is(word, "SATURATE") && !l.saturate:
			l.saturate = true
		case command.Is(word, "ENX") && !o.enx && !o.persist:
			o.enx = true
		case command.Is(word, "PERSIST") && !o.enx && !o.persist && !o.expiry.Given():
			o.persist = true
		case more && command.Is(word, "BYINT") && o.sum == nil:
			i++
			o.sum, err = newIntegerSum(args[i])
		case more && command.Is(word, "BYFLOAT") && o.sum == nil:
			i++
			o.sum, err = newFloatSum(v, args[i])
		case more && command.Is(word, "LBOUND") && l.lower == nil:
			i++
			l.lower = &args[i]
		case more && command.Is(word, "UBOUND") && l.upper == nil:
			i++
			l.upper = &args[i]
		case more && !o.persist && !o.expiry.Given() && o.expiry.Read(word, args[i+1]):
			i++
		default:
			err = resp.ErrSyntax
		}
	}
	if err != nil {
		return o, err
	}
	if o.sum == nil {
		o.sum = &integerSum{delta: 1}
	}
	if err = o.sum.limit(v, l); err == nil && o.enx && !o.expiry.Given() {
		err = errENXWithoutExpiry
	}
	return o, err
}

// integerSum is the boundedSum of BYINT.
type integerSum struct {
	delta, lower, upper int64
	saturate            bool
}

func newIntegerSum(delta []byte) (*integerSum, error) {
	n, err := integerOr(&delta, 0, "Increment")
	return &integerSum{delta: n}, err
}

// integerOr parses the named argument, or returns fallback if arg is nil.
func integerOr(arg *[]byte, fallback int64, name string) (int64, error) {
	if arg == nil {
		return fallback, nil
	}
	n, ok := decimal.ParseInt(*arg)
	if !ok {
		return 0, errNotInteger(name)
	}
	return n, nil
}

func (s *integerSum) event() string { return "incrby" }

func (s *integerSum) limit(_ *keyspace.View, l sumLimits) (err error) {
	s.saturate = l.saturate
	if s.lower, err = integerOr(l.lower, math.MinInt64, "LBOUND"); err != nil {
		return err
	}
	if s.upper, err = integerOr(l.upper, math.MaxInt64, "UBOUND"); err == nil && s.lower > s.upper {
		err = errBoundsOrder
	}
	return err
}

func (s *integerSum) add(_ *keyspace.View, text keyspace.Text, found bool, w *resp.Writer) (value []byte, err error) {
	old, ok := text.Int()
	if found && !ok {
		return nil, resp.ErrNotInteger
	}
	sum := old + s.delta
	overflows := (sum > old) != (s.delta > 0)
	result := min(max(sum, s.lower), s.upper)
	switch {
	case overflows && s.delta > 0:
		result = s.upper
	case overflows:
		result = s.lower
	}
	if (overflows || result != sum) && !s.saturate {
		result = old
	} else {
		value = strconv.AppendInt(nil, result, 10)
	}
	applied := result - old
	if (applied > 0) != (result > old) || (applied < 0) != (result < old) {
		return nil, errAppliedOverflow
	}
	w.Array(2)
	w.Int(result)
	w.Int(applied)
	return value, nil
}

// floatSum is the boundedSum of BYFLOAT. Its numbers are long doubles; the bounds may be infinite.
type floatSum struct {
	delta, lower, upper *big.Float
	saturate            bool
}

func newFloatSum(v *keyspace.View, delta []byte) (*floatSum, error) {
	f, ok := parseBigFloat(v, delta)
	switch {
	case !ok:
		return nil, errNotFloat("Increment")
	case f.IsInf():
		return nil, errIncrementInfinite
	}
	return &floatSum{delta: f}, nil
}

// parseBigFloat parses a long double and keeps the sign of an infinity.
func parseBigFloat(v *keyspace.View, text []byte) (f *big.Float, ok bool) {
	d, err := command.LongDoubleArg(v, text)
	if d.F != nil {
		return d.F, true
	}
	if f = new(big.Float); d.Inf {
		f.SetInf(bytes.HasPrefix(text, []byte("-")))
	}
	return f, err == nil
}

func (s *floatSum) event() string { return "incrbyfloat" }

func (s *floatSum) limit(v *keyspace.View, l sumLimits) error {
	s.saturate = l.saturate
	s.upper = new(big.Float).SetUint64(math.MaxUint64)
	s.upper.SetMantExp(s.upper, cfloat.MaxExp-cfloat.Precision) // the largest long double
	s.lower = new(big.Float).Neg(s.upper)
	var ok bool
	if l.lower != nil {
		if s.lower, ok = parseBigFloat(v, *l.lower); !ok {
			return errNotFloat("LBOUND")
		}
	}
	if l.upper != nil {
		if s.upper, ok = parseBigFloat(v, *l.upper); !ok {
			return errNotFloat("UBOUND")
		}
	}
	if s.lower.Cmp(s.upper) > 0 {
		return errBoundsOrder
	}
	return nil
}

func (s *floatSum) add(v *keyspace.View, text keyspace.Text, found bool, w *resp.Writer) ([]byte, error) {
	old, ok := new(big.Float), !found
	if found && text.Len() <= cfloat.MaxLongDoubleLen {
		old, ok = parseBigFloat(v, text.Bytes())
	}
	switch {
	case !ok:
		return nil, resp.ErrNotFloat
	case old.IsInf():
		return nil, errValueInfinite
	}
	result, inBounds := overflowToInf(new(big.Float).SetPrec(cfloat.Precision).Add(old, s.delta)), false
	switch {
	case result.Cmp(s.upper) > 0:
		result = s.upper
	case result.Cmp(s.lower) < 0:
		result = s.lower
	default:
		inBounds = !result.IsInf()
	}
	if !inBounds && !s.saturate {
		result = old
	}
	applied := overflowToInf(new(big.Float).SetPrec(cfloat.Precision).Sub(result, old))
	if applied.IsInf() {
		return nil, errAppliedInfinite
	}
	value := formatBigFloat(v, result)
	w.Array(2)
	command.WriteDoubleText(w, value)
	command.WriteDoubleText(w, formatBigFloat(v, applied))
	if !inBounds && !s.saturate {
		return nil, nil
	}
	return value, nil
}

// overflowToInf makes f infinite if it is too large for a long double, and returns f.
func overflowToInf(f *big.Float) *big.Float {
	if f.MantExp(nil) > cfloat.MaxExp {
		f.SetInf(f.Signbit())
	}
	return f
}

func formatBigFloat(v *keyspace.View, f *big.Float) []byte {
	d := cfloat.LongDouble{F: f}
	v.Spend(d.FormatSteps())
	return d.Append(nil)
}
