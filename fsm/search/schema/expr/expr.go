// Package expr implements the expressions of FT.CREATE's FILTER and of FT.AGGREGATE's APPLY and FILTER. It knows
// nothing of documents: the caller supplies the values of the properties.
//
// FT.DROPINDEX DD evaluates an index's filter in Apply, so results are the same on every CPU, and a change to the
// grammar, to a function or to the work that it reports needs a new cluster version.
package expr

import (
	"github.com/raftkv/raftkv/fsm/libm"
	"github.com/raftkv/raftkv/resp"
)

// Limits of an expression.
const (
	MaxLength = 64 << 10 // bytes of text
	MaxDepth  = 128      // nested parentheses, calls, negations and powers

	maxProperties = 1024
	maxWork       = 256 << 20 // bytes that one evaluation may read or build
	maxText       = 16 << 20  // bytes of a string that format builds
	nodeWork      = 32        // the work of one operation, in bytes
)

const (
	errNotNumber resp.Error = "Could not convert value to a number"
	errTooLarge  resp.Error = "Limit exceeded: the expression processes too much text"

	errMissingOperand resp.Error = "An operand is a missing property"
)

// MatchedTerms is the property from which the function matched_terms reads the terms of the query that a document
// matches, as a List. No other property has this name.
const MatchedTerms = ""

// MaxMatchedTerms is the length to which matched_terms limits its result.
const MaxMatchedTerms = 100

// An Expr is a parsed expression. It is immutable.
type Expr struct {
	// Properties lists the names that follow an @, each once.
	Properties []string
	root       *node
}

type operator uint8

const (
	literal operator = iota
	property
	call
	not
	or
	and
	equal
	unequal
	less
	lessOrEqual
	greater
	greaterOrEqual
	add
	subtract
	multiply
	divide
	modulo
	power
)

type node struct {
	op       operator
	value    Value     // of a literal
	index    int       // of a property, in Properties
	function *function // of a call
	args     []*node
}

// An Evaluator evaluates expressions. The zero value is ready for use, and is not safe for concurrent use.
type Evaluator struct {
	// Work is the cost of the last evaluation, as a number of bytes processed.
	Work int
	// AllowMissing makes a missing property false as an operand of && and ||, and makes every comparison with it false,
	// as in Redis's FILTER of an index. Any other use of a missing property is an error in either mode.
	AllowMissing bool
	// ClampOffsets makes substr treat an offset before the start of the string as 0. Otherwise the result is
	// empty, as in Redis. The FILTER of an index sets ClampOffsets, so that an existing index goes on selecting
	// the same documents.
	ClampOffsets bool

	names      []string
	properties []Value
	stack      []Value // the arguments of the calls in progress
}

// Eval returns the value of e. properties holds the value of each of e.Properties. The result is Missing only with
// AllowMissing.
func (ev *Evaluator) Eval(e *Expr, properties []Value) (Value, error) {
	ev.Work, ev.names, ev.properties, ev.stack = 0, e.Properties, properties, ev.stack[:0]
	return ev.eval(e.root)
}

func (ev *Evaluator) spend(bytes int) error {
	if ev.Work += bytes; ev.Work > maxWork {
		return errTooLarge
	}
	return nil
}

func (ev *Evaluator) eval(n *node) (Value, error) {
	ev.Work += nodeWork
	switch n.op {
	case literal:
		return n.value, nil
	case property:
		if v := ev.properties[n.index]; v.Kind != Missing || ev.AllowMissing {
			return v, nil
		}
		return Value{}, resp.Error("Could not find the value for a parameter name, consider using EXISTS if applicable for " + ev.names[n.index])
	case call:
		return ev.call(n)
	}
	left, err := ev.eval(n.args[0])
	switch {
	case err != nil:
		return Value{}, err
	case n.op == not && left.Kind == Missing:
		return Value{}, errMissingOperand
	case n.op == not:
		return boolValue(!left.True()), nil
	case n.op == or && left.True(), n.op == and && !left.True(), left.Kind == Missing && and < n.op && n.op <= greaterOrEqual:
		return boolValue(n.op == or), nil
	}
	right, err := ev.eval(n.args[1])
	if err == nil {
		err = ev.spend(left.Size() + right.Size())
	}
	switch {
	case err != nil:
		return Value{}, err
	case n.op <= and:
		return boolValue(right.True()), nil
	case n.op <= greaterOrEqual:
		return compare(n.op, left, right)
	}
	return calculate(n.op, left, right)
}

func (ev *Evaluator) call(n *node) (Value, error) {
	switch first := n.args[0]; {
	case n.function.name == "exists" && first.op == property:
		return boolValue(ev.properties[first.index].Kind != Missing), nil
	case n.function.name == "matched_terms" && ev.properties[first.index].Kind != List:
		return NullValue(), nil
	case n.function.name == "case":
		condition, err := ev.eval(first)
		if err != nil || condition.Kind == Missing {
			return Value{}, err
		}
		if condition.True() {
			return ev.eval(n.args[1])
		}
		return ev.eval(n.args[2])
	}
	base := len(ev.stack)
	for _, arg := range n.args {
		v, err := ev.eval(arg)
		if err == nil && v.Kind == Missing {
			err = errMissingOperand
		} else if err == nil {
			err = ev.spend(v.Size())
		}
		if err != nil {
			return Value{}, err
		}
		ev.stack = append(ev.stack, v)
	}
	args := ev.stack[base:]
	ev.stack = ev.stack[:base]
	if err := n.function.checkTypes(args); err != nil {
		return Value{}, err
	}
	ev.Work += n.function.work
	return n.function.run(ev, args)
}

func compare(op operator, a, b Value) (Value, error) {
	if b.Kind == Missing {
		return boolValue(false), nil
	}
	if op == equal || op == unequal {
		return boolValue(areEqual(a, b) == (op == equal)), nil
	}
	c, ok := order(a, b)
	if !ok {
		return Value{}, resp.Error("Error converting string '" + Clip(a.Text+b.Text) + "' to number")
	}
	return boolValue(op == less && c < 0 || op == lessOrEqual && c <= 0 || op == greater && c > 0 || op == greaterOrEqual && c >= 0), nil
}

func calculate(op operator, a, b Value) (Value, error) {
	x, okA := a.Float()
	y, okB := b.Float()
	if !okA || !okB {
		return Value{}, errNotNumber
	}
	switch op {
	case add:
		x += y
	case subtract:
		x -= y
	case multiply:
		x *= y
	case divide:
		x /= y
	case modulo:
		x = libm.Mod(x, y)
	default:
		x = libm.Pow(x, y)
	}
	return NumberValue(x), nil
}

// Clip shortens a client's text for an error message.
func Clip(s string) string { return s[:min(len(s), 128)] }
