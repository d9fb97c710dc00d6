package json

import (
	"math"
	"math/big"
	"strings"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/document"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/libm"
	"github.com/raftkv/raftkv/resp/spec"
)

// arithmetic is an operator. It yields an integer if both operands are integers.
type arithmetic struct {
	onInts   func(a, b int64) (n int64, ok bool)
	onLarge  func(z, a, b *big.Int) *big.Int // returns nil for a result that would be far too large, or a fraction
	onFloats func(a, b float64) float64
	steps    int
}

var (
	declNumIncrBy = declareArithmetic("JSON.NUMINCRBY", "Adds to the numbers at a path.",
		arithmetic{add, (*big.Int).Add, func(a, b float64) float64 { return a + b }, 20})
	declNumMultBy = declareArithmetic("JSON.NUMMULTBY", "Multiplies the numbers at a path.",
		arithmetic{multiply, (*big.Int).Mul, func(a, b float64) float64 { return a * b }, 20})
	declNumPowBy = declareArithmetic("JSON.NUMPOWBY", "Raises the numbers at a path to a power.",
		arithmetic{power, largePower, libm.Pow, 80})
)

func declareArithmetic(name, summary string, op arithmetic) command.Command {
	event := strings.ToLower(name)
	return command.Command{
		Command: spec.Command{
			Name: name, Syntax: "key path number",
			Group: spec.JSON, Keys: writesKey, Since: "1.0.0", Cost: costOfPath, Summary: summary,
		},
		Write: writer(func(c *write) error { return c.calculate(op, event) }), Effects: command.ByHandler,
	}
}

func add(a, b int64) (int64, bool) { return a + b, (a+b > a) == (b > 0) }

func multiply(a, b int64) (int64, bool) {
	return a * b, a == 0 || a*b/a == b && (a != -1 || b != math.MinInt64)
}

func power(base, exponent int64) (n int64, ok bool) {
	n, ok = 1, 0 <= exponent && exponent <= math.MaxUint32
	for ; ok && exponent > 0; exponent >>= 1 {
		if exponent&1 == 1 {
			n, ok = multiply(n, base)
		}
		if ok && exponent > 1 {
			base, ok = multiply(base, base)
		}
	}
	return n, ok
}

func largePower(z, base, exponent *big.Int) *big.Int {
	if !exponent.IsUint64() || exponent.Uint64() > math.MaxUint32 || exponent.Uint64() > 64 && base.BitLen() > 1 {
		return nil
	}
	return z.Exp(base, exponent, nil)
}

// exactInteger returns the value of an Integer.
func exactInteger(v document.Value) *big.Int {
	if n, ok := v.Uint(); ok {
		return new(big.Int).SetUint64(n)
	}
	n, _ := v.Int()
	return big.NewInt(n)
}

// applyExactly is like apply, but also keeps integers above math.MaxInt64 exact. As in Redis, only an element of an array
// may grow beyond that limit, and only there is it an error if such an integer overflows.
func (op arithmetic) applyExactly(x, y document.Value, inArray bool, meter *document.WorkMeter) (document.Value, error) {
	const largeSteps = 100
	v, err := op.apply(x, y)
	if x.Kind() != document.Integer || y.Kind() != document.Integer || err == nil && v.Kind() == document.Integer ||
		err == errOverflow && !inArray {
		return v, err
	}
	meter.Spend(largeSteps)
	switch z := op.onLarge(new(big.Int), exactInteger(x), exactInteger(y)); {
	case z != nil && z.IsInt64():
		return document.NewInt(z.Int64()), nil
	case z != nil && z.IsUint64():
		return document.NewUint(z.Uint64()), nil
	case inArray:
		return x, errOverflow
	}
	return v, err
}

func (op arithmetic) apply(x, y document.Value) (document.Value, error) {
	a, isInt := x.Int()
	if b, ok := y.Int(); ok && isInt {
		if n, ok := op.onInts(a, b); ok {
			return document.NewInt(n), nil
		}
		return x, errOverflow
	}
	f := op.onFloats(x.Float(), y.Float())
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return x, errNotFinite
	}
	return document.NewFloat(f), nil
}

func (c *write) calculate(op arithmetic, event string) error {
	c.unportable = true
	operand, invalid := c.parseOperand(c.args[3]) // an error only if there is a match
	if invalid == nil && !operand.IsNumber() {
		invalid = errBadNumber
	}
	apply := func(v document.Value, inArray bool) (r result, err error) {
		switch c.meter.Spend(op.steps); {
		case invalid != nil:
			return r, invalid
		case follows810(c.view):
			v, err = op.applyExactly(v, operand, inArray, &c.meter)
		default:
			v, err = op.apply(v, operand)
		}
		return result{value: v, reply: v, done: true}, err
	}
	r, err := c.run(c.args[2], operation{
		accepts: document.Value.IsNumber, mismatch: errNoNumber, computes: true,
		apply:          func(v document.Value, _ int) (result, error) { return apply(v, false) },
		applyToElement: func(v document.Value, _ int) (result, error) { return apply(v, true) },
	})
	if err != nil {
		return err
	}
	c.writeNumbers(&r)
	return c.commit(&r.draft, event)
}

// writeNumbers replies with JSON text in RESP2, and with an array for either kind of path in RESP3.
func (c *write) writeNumbers(r *results) {
	c.w.OnlyInProto(3).Array(len(r.all))
	for i := range r.all {
		if !r.all[i].done {
			r.all[i].reply = null
		}
		writeScalar(c.w.OnlyInProto(3), r.all[i].reply)
	}
	switch w := c.w.OnlyInProto(2); {
	case w == nil:
	case r.mismatch != nil:
		w.Error(errNoNumber)
	case r.legacy:
		w.Bulk(r.last.reply.AppendJSON(nil))
	default:
		var p document.Printer
		p.Open('[')
		for _, each := range r.all {
			p.Value(each.reply)
		}
		p.Close(']')
		text, _ := p.Text()
		w.Bulk(text)
	}
}

var null = document.NewNull()

var declToggle = command.Command{
	Command: spec.Command{
		Name: "JSON.TOGGLE", Syntax: "key path",
		Group: spec.JSON, Keys: writesKey, Since: "2.0.0", Cost: costOfPath,
		Summary: "Negates the booleans at a path.",
	},
	Write: writer(cmdToggle), Effects: command.ByHandler,
}

func cmdToggle(c *write) error {
	r, err := c.run(c.args[2], operation{
		accepts: is(document.Bool), mismatch: errNoBool,
		apply: func(v document.Value, _ int) (result, error) {
			v = document.NewBool(!v.Bool())
			return result{value: v, reply: v, done: true}, nil
		},
	})
	if err == nil {
		err = c.reply(&r, func(v document.Value) error {
			if r.legacy {
				c.w.Bulk(v.AppendJSON(nil))
			} else {
				command.WriteBool(c.w, v.Bool())
			}
			return nil
		})
	}
	if err != nil {
		return err
	}
	return c.commit(&r.draft, "json.toggle")
}

var declStrAppend = command.Command{
	Command: spec.Command{
		Name: "JSON.STRAPPEND", Syntax: "key [path] json-string", Arity: -3,
		Group: spec.JSON, Keys: writesKey, Flags: spec.DenyOOM, Since: "1.0.0",
		Cost:    "O(N) with N the length of the strings, plus the cost of the path",
		Summary: "Appends to the strings at a path.",
	},
	ParseMemory: pathBeforeValues,
	Write:       writer(cmdStrAppend), Effects: command.ByHandler,
	Grows: func(v *keyspace.View, args command.Args) int64 {
		path, text := strAppendArgs(args)
		return growth(v, args[1], path, text)
	},
}

func strAppendArgs(args command.Args) (path, text []byte) {
	if len(args) == 3 {
		return legacyRoot, args[2]
	}
	return args[2], args[3]
}

func cmdStrAppend(c *write) error {
	c.ignoreArgsAfter(3)
	path, text := strAppendArgs(c.args)
	suffix, invalid := c.parseOperand(text) // an error only if there is a match
	if invalid == nil && suffix.Kind() != document.String {
		invalid = errWantString
	}
	return c.runForLengths(path, "json.strappend", operation{
		accepts: is(document.String), mismatch: errNoString,
		apply: func(v document.Value, _ int) (result, error) {
			if invalid != nil {
				return result{}, invalid
			}
			n := len(v.Text()) + len(suffix.Text())
			if !c.meter.Spend(command.CopySteps(n)) || !c.meter.Reserve(len(v.Text())) {
				return result{}, nil
			}
			return withLength(document.NewString(v.Text(), suffix.Text()), n), nil
		},
	})
}
