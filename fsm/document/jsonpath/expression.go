package jsonpath

import (
	"slices"
	"unicode/utf8"

	"github.com/raftkv/raftkv/fsm/document"
)

// expression is an operand, and the functions that apply to it in turn. An arithmetic operator is a function too, so a
// long sum needs no recursion.
type expression struct {
	operand
	calls []call
	// member is set if the first call is a '~' at the end of a name. It is the path whose name includes the '~', and its
	// matches, if there are any, take the place of that call's result.
	member []segment

	group filter // only while parsing: the expression is a filter in parentheses
}

type call struct {
	function function
	args     []expression // after the first
}

func (e expression) then(f function, args ...expression) expression {
	e.calls = append(e.calls, call{f, args})
	return e
}

// result is the value of an expression.
type result struct {
	kind   resultKind
	value  document.Value   // if single
	values []document.Value // otherwise
}

type resultKind uint8

const (
	nothing  resultKind = iota // no match, or a function of unsuitable arguments
	node                       // one match
	constant                   // a literal or a computed value
	nodes                      // several matches
	sequence                   // the values from keys or append
)

func (r result) single() bool { return r.kind == node || r.kind == constant }

func (r result) is(kind document.Kind) bool { return r.single() && r.value.Kind() == kind }

func (r result) isNumber() bool { return r.single() && r.value.IsNumber() }

// The prices of expressions.
const (
	callSteps = 20 // includes allocating a scalar result
	keepSteps = 8  // to keep a value in a list
	keptBytes = 64 // likewise, with spare capacity
)

func (w *walker) evaluate(e *expression, current document.Value) (r result) {
	calls := e.calls
	if e.member != nil {
		r = w.collect(&operand{origin: e.origin, path: e.member}, current)
	}
	if r.kind != nothing {
		calls = calls[1:]
	} else {
		r = w.collect(&e.operand, current)
	}
	for _, c := range calls {
		args := make([]result, len(c.args))
		for i := range args {
			args[i] = w.evaluate(&c.args[i], current)
		}
		if !w.meter.Spend(callSteps) {
			return result{}
		}
		r = c.function(w, r, args)
	}
	return r
}

func (w *walker) collect(o *operand, current document.Value) (r result) {
	if w.meter.Spend(visitSteps); o.origin == 0 {
		return result{kind: constant, value: o.literal}
	}
	w.some(o, current, func(v document.Value) bool {
		switch r.kind {
		case nothing:
			r = result{kind: node, value: v}
			return false
		case node:
			r = result{kind: nodes, values: []document.Value{r.value}}
		}
		return !w.keep(&r, v)
	})
	return r
}

// keep appends to the values of r, and reports whether the meter allows that.
func (w *walker) keep(r *result, v document.Value) bool {
	if !w.meter.Spend(keepSteps) || !w.reserve(keptBytes) {
		return false
	}
	r.values = append(r.values, v)
	return true
}

// reserve accounts for an intermediate result until the end of the current condition.
func (w *walker) reserve(bytes int) bool {
	if !w.meter.Reserve(bytes) {
		return false
	}
	w.reserved += bytes
	return true
}

// anyValue reports whether test holds for r or, if r has several values, for any of them.
func (w *walker) anyValue(r result, test func(result) bool) bool {
	if r.single() {
		return test(r)
	}
	kind := node
	if r.kind == sequence {
		kind = constant
	}
	return w.anyOf(r.values, func(v document.Value) bool { return test(result{kind: kind, value: v}) })
}

// anyMatch is like anyValue, but takes a sequence as one value.
func (w *walker) anyMatch(r result, test func(result) bool) bool {
	if r.kind == sequence {
		return test(r)
	}
	return w.anyValue(r, test)
}

// anyElement reports whether test holds for any element of an array, or for any of several values. It also returns
// true once the meter has run out.
func (w *walker) anyElement(r result, test func(document.Value) bool) bool {
	if !r.single() {
		return w.anyOf(r.values, test)
	}
	for e := range r.value.Elements() {
		if !w.meter.Spend(visitSteps) || test(e) {
			return true
		}
	}
	return false
}

func (w *walker) anyOf(values []document.Value, test func(document.Value) bool) bool {
	return slices.ContainsFunc(values, func(v document.Value) bool { return !w.meter.Spend(visitSteps) || test(v) })
}

// length counts the characters of a string, the children of a container, or the values of a sequence.
func (w *walker) length(r result) (n int, ok bool) {
	switch {
	case r.kind == sequence:
		return len(r.values), true
	case r.is(document.String):
		if !w.meter.Spend(len(r.value.Text()) / 4) {
			return 0, false
		}
		return utf8.RuneCount(r.value.Text()), true
	case r.single() && r.value.IsContainer():
		return r.value.Len(), true
	}
	return 0, false
}

// relates evaluates a condition of the Extended dialect.
func (w *walker) relates(c *condition, current document.Value) bool {
	before := w.reserved
	x, y := w.evaluate(&c.sides[0], current), result{}
	if c.operator != exists {
		y = w.evaluate(&c.sides[1], current)
	}
	holds := w.relate(c, x, y)
	w.meter.Release(w.reserved - before)
	w.reserved = before
	return holds && !w.meter.Exhausted()
}

func (w *walker) relate(c *condition, x, y result) bool {
	switch op := c.operator; op {
	case exists:
		if x.kind == constant && x.is(document.Bool) {
			return x.value.Bool()
		}
		return x.single() || len(x.values) > 0
	case memberOf, notMemberOf:
		return (x.kind != sequence && w.anyValue(x, func(x result) bool { return w.contains(y, x.value) })) == (op == memberOf)
	case subsetOf:
		return w.anyMatch(x, func(x result) bool {
			return (x.kind == sequence || x.is(document.Array)) && !w.anyElement(x, func(e document.Value) bool { return !w.contains(y, e) })
		})
	case anyOf, noneOf:
		return w.anyMatch(x, func(x result) bool {
			return w.anyElement(x, func(e document.Value) bool { return w.contains(y, e) })
		}) == (op == anyOf)
	case sizeOf, size, empty:
		return w.anyMatch(x, func(x result) bool {
			n, ok := w.length(x)
			return ok && w.anyMatch(y, func(y result) bool { return hasSize(op, n, y) })
		})
	}
	return w.anyValue(x, func(x result) bool {
		return w.anyValue(y, func(y result) bool { return w.compareResults(c, x, y) })
	}) != (c.operator == unequal)
}

func hasSize(op operator, n int, want result) bool {
	if op == empty {
		return want.is(document.Bool) && want.value.Bool() == (n == 0)
	}
	size, ok := truncated(want)
	return ok && size == int64(n)
}

// compareResults compares two single results. As in Redis, 1 differs from 1.0 inside a structured literal.
func (w *walker) compareResults(c *condition, x, y result) bool {
	if (c.operator == equal || c.operator == unequal) && (x.kind == constant || y.kind == constant) {
		return w.same(x.value, y.value)
	}
	return w.compare(c, x.value, y.value)
}

func (w *walker) same(x, y document.Value) bool {
	return document.Equality(x.IsContainer()).Equal(x, y, w.meter)
}

func (w *walker) contains(list result, v document.Value) bool {
	return w.anyElement(list, func(e document.Value) bool { return w.same(v, e) })
}
