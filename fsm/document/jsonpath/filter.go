package jsonpath

import "github.com/raftkv/raftkv/fsm/document"

// filter is a list of alternatives, each a list of conditions that must all hold.
type filter [][]condition

// condition is a filter in parentheses, a test for existence, or a comparison.
type condition struct {
	group       filter
	operator    operator
	left, right operand

	// Only in the Extended dialect. If sides is set, it replaces left and right.
	negated bool
	sides   *[2]expression
}

type operator uint8

const (
	exists operator = iota
	atLeast
	greater
	atMost
	less
	equal
	unequal
	matches

	// Only in the Extended dialect.
	memberOf
	notMemberOf
	subsetOf
	anyOf
	noneOf
	sizeOf
	size
	empty
)

// operators holds the spellings, with each before its prefixes.
var operators = [...]string{
	atLeast: ">=", greater: ">", atMost: "<=", less: "<", equal: "==", unequal: "!=", matches: "=~",
	memberOf: "in", notMemberOf: "nin", subsetOf: "subsetof", anyOf: "anyof", noneOf: "noneof",
	sizeOf: "sizeof", size: "size", empty: "empty",
}

// operand is a literal, or a path from '@' or '$'.
type operand struct {
	origin  byte // 0 for a literal
	path    []segment
	literal document.Value
}

// passes reports whether current passes f.
func (w *walker) passes(f filter, current document.Value) bool {
	tracking := w.tracking
	w.tracking = false
	passed := false
	for i := 0; i < len(f) && !passed; i++ {
		passed = true
		for j := 0; j < len(f[i]) && passed; j++ {
			passed = w.meter.Spend(visitSteps) && w.holds(&f[i][j], current) != f[i][j].negated
		}
	}
	w.tracking = tracking
	return passed
}

// holds evaluates c. A comparison holds if it does for any pair of matches, and != negates ==.
func (w *walker) holds(c *condition, current document.Value) bool {
	switch {
	case c.group != nil:
		return w.passes(c.group, current)
	case c.sides != nil:
		return w.relates(c, current)
	case w.extended && c.operator == exists && c.left.origin == 0 && c.left.literal.Kind() == document.Bool:
		return c.left.literal.Bool()
	}
	found := w.some(&c.left, current, func(x document.Value) bool {
		return c.operator == exists || w.some(&c.right, current, func(y document.Value) bool { return w.compare(c, x, y) })
	})
	return found != (c.operator == unequal)
}

// some reports whether any value of o passes test.
func (w *walker) some(o *operand, current document.Value, test func(document.Value) bool) (found bool) {
	switch o.origin {
	case 0:
		return test(o.literal)
	case '$':
		current = w.root
	}
	w.walk(o.path, current, func(v document.Value) bool {
		found = test(v)
		return !found
	})
	return found
}

func (w *walker) compare(c *condition, x, y document.Value) bool {
	switch c.operator {
	case equal, unequal:
		return document.Numeric.Equal(x, y, w.meter)
	case matches:
		return (c.left.origin != 0 || w.extended) && x.Kind() == document.String && y.Kind() == document.String && w.search(y.Text(), x.Text())
	}
	order, ok := document.Compare(x, y)
	switch {
	case !w.meter.Spend(document.CompareSteps(x, y)) || !ok:
		return false
	case order == 0:
		return c.operator == atLeast || c.operator == atMost
	case order > 0:
		return c.operator == atLeast || c.operator == greater
	}
	return c.operator == atMost || c.operator == less
}
