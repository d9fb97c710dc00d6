package timeseries

import (
	"bytes"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

// filter selects the series that meet all of its conditions. At least one of them is a matcher.
type filter []condition

// condition requires a label with one of some values, or with any value. negated requires its absence.
type condition struct {
	name              []byte
	values            [][]byte // sorted and distinct
	anyValue, negated bool
}

// isMatcher reports whether the label index can list the series that meet c.
func (c *condition) isMatcher() bool { return !c.anyValue && !c.negated }

// filterMemory is Command.ParseMemory for a query. Each value of a list counts twice, because the old and the new slice
// both exist while the list grows.
func filterMemory(args command.Args) (n int) {
	for _, arg := range args {
		n += 2 * command.SliceBytes * bytes.Count(arg, []byte(","))
	}
	return n
}

func parseFilter(v *keyspace.View, args command.Args) (f filter, err error) {
	if len(args) > maxConditions {
		return nil, errManyConditions
	}
	for _, arg := range args {
		c, ok := parseCondition(arg)
		if v.Spend(len(arg)/4 + command.SortSteps(len(c.values))); !ok {
			return nil, errFilter
		}
		f = append(f, c)
	}
	if !slices.ContainsFunc(f, func(c condition) bool { return c.isMatcher() }) {
		return nil, errNoMatcher
	}
	return f, nil
}

var operators = [...]string{"!=(", "!=", "=(", "="}

// parseCondition parses name=value, name=(value,...) or name=, or one of them with != instead. As in Redis, any
// character of the operator ends the name or the value.
func parseCondition(text []byte) (c condition, ok bool) {
	i := slices.IndexFunc(operators[:], func(operator string) bool { return bytes.Contains(text, []byte(operator)) })
	if i < 0 {
		return c, false
	}
	operator := operators[i]
	c.name, text = nextField(text, operator)
	value, _ := nextField(text, operator)
	switch c.negated = operator[0] == '!'; {
	case len(c.name) == 0:
		return c, false
	case operator[len(operator)-1] == '(':
		c.values, ok = parseList(value)
		return c, ok
	case len(value) == 0:
		c.anyValue, c.negated = true, !c.negated
	default:
		c.values = [][]byte{value}
	}
	return c, true
}

func nextField(text []byte, separators string) (field, rest []byte) {
	text = bytes.TrimLeft(text, separators)
	if end := bytes.IndexAny(text, separators); end >= 0 {
		return text[:end], text[end:]
	}
	return text, nil
}

// parseList parses the list of values that follows an opening parenthesis. It drops duplicates before it grows a long
// slice. That saves memory in log entries below feature.ReservedMemory, which cannot be refused for lack of it.
func parseList(text []byte) (values [][]byte, ok bool) {
	const short = 1 << 14
	if text, ok = bytes.CutSuffix(text, []byte(")")); !ok || len(text) == 0 {
		return nil, ok
	}
	for value := range bytes.SplitSeq(text, []byte(",")) {
		if len(values) >= short && len(values) == cap(values) {
			values = sortedSet(values)
			values = slices.Grow(values, len(values)/2)
		}
		if values = append(values, value); len(value) == 0 {
			return nil, false
		}
	}
	return sortedSet(values), true
}

func sortedSet(values [][]byte) [][]byte {
	slices.SortFunc(values, bytes.Compare)
	return slices.CompactFunc(values, bytes.Equal)
}

// match returns the index of the first of c's values that the labels have, and whether there is one.
func (c *condition) match(labels keyspace.Labels) (first int, found bool) {
	first = math.MaxInt
	for name, value := range labels.All {
		if bytes.Equal(name, c.name) {
			if i, listed := slices.BinarySearchFunc(c.values, value, bytes.Compare); listed || c.anyValue {
				first, found = min(first, i), true
			}
		}
	}
	return first, found
}

// narrowest returns the matcher with the fewest series, and their number.
func (f filter) narrowest(v *keyspace.View) (best *condition, candidates int) {
	for i := range f {
		if c, n := &f[i], 0; c.isMatcher() {
			for _, value := range c.values {
				v.Spend(2*command.RankSteps + command.HashSteps(c.name))
				n += v.CountLabeled(c.name, value)
			}
			if best == nil || n < candidates {
				best, candidates = c, n
			}
		}
	}
	return best, candidates
}

// each calls fn once for each series that f selects, in no useful order, until fn returns false.
func (f filter) each(v *keyspace.View, fn func(key []byte, s *Series) bool) {
	matcher, _ := f.narrowest(v)
	more := true
	for i := 0; i < len(matcher.values) && more; i++ {
		v.EachLabeled(matcher.name, matcher.values[i], func(e keyspace.Entry) bool {
			if s := seriesOf(e, true); s != nil {
				v.Spend(len(f) * s.labels.Len())
				if first, _ := matcher.match(s.labels); first == i && f.accepts(s.labels, matcher) { // a series can repeat a name
					more = fn(e.Key(), s)
				}
			}
			more = more && !v.Exhausted()
			return more
		})
	}
}

// accepts reports whether the labels meet all conditions apart from one.
func (f filter) accepts(labels keyspace.Labels, except *condition) bool {
	for i := range f {
		if c := &f[i]; c != except {
			if _, found := c.match(labels); found == c.negated {
				return false
			}
		}
	}
	return true
}
