package aggregate

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema/expr"
)

// defaultSortLimit is the number of rows that SORTBY keeps without MAX or LIMIT, as in Redis.
const defaultSortLimit = 10

// An arrangement sorts rows and keeps a range of them. As in Redis, the SORTBY and LIMIT between two GROUPBY steps form
// one arrangement, in whichever order they come.
type arrangement struct {
	keys          []sortKey
	offset, limit int
	sorted        bool
	limited       bool
}

type sortKey struct {
	column     int
	descending bool
}

func (p *parser) parseSort() {
	if p.Accept("0") { // without keys, only MAX has an effect
		if p.Accept("MAX") {
			if limit := p.Int("MAX", 0, math.MaxInt); limit > 0 {
				p.setLimit(0, limit)
			}
		}
		return
	}
	if p.arranged == nil {
		p.arranged = new(arrangement)
	}
	a := p.arranged
	if a.sorted {
		p.Failf("Multiple SORTBY steps are not allowed. Sort multiple fields in a single step")
	}
	var names []string
	for _, word := range p.List("SORTBY") {
		switch descending := strings.EqualFold(word, "DESC"); {
		case strings.HasPrefix(word, "@"):
			names, a.keys = append(names, word[1:]), append(a.keys, sortKey{})
		case len(names) > 0 && (descending || strings.EqualFold(word, "ASC")):
			a.keys[len(a.keys)-1].descending = descending
		case p.hybrid:
			names, a.keys = append(names, word), append(a.keys, sortKey{})
		default:
			p.Failf("MISSING ASC or DESC after sort field (%s)", expr.Clip(word))
		}
	}
	if len(names) > maxSortKeys {
		p.Failf("Cannot sort by more than %d fields", maxSortKeys)
	}
	if a.sorted = true; p.Accept("MAX") {
		if limit := min(p.Int("MAX", 0, math.MaxInt), p.maxRows); !a.limited || a.limit > 0 { // LIMIT 0 0 only counts
			a.limit = cmp.Or(limit, defaultSortLimit)
		}
	} else if !a.limited {
		a.limit = defaultSortLimit
	}
	p.later(func() {
		for i, name := range names {
			a.keys[i].column = p.read(name, "Property `%s` not loaded nor in schema")
		}
		p.steps = append(p.steps, step{arrange: a})
	})
}

func (p *parser) parseLimit() {
	if p.Len() < 2 {
		p.Failf("LIMIT requires two arguments")
	}
	offset, limit := p.Int("LIMIT", 0, math.MaxInt), p.Int("LIMIT", 0, math.MaxInt)
	switch {
	case limit == 0 && offset != 0:
		p.Failf("The `offset` of the LIMIT must be 0 when `num` is 0")
	case limit > p.maxRows && p.maxRows < math.MaxInt32:
		p.Failf("LIMIT exceeds maximum of %d", p.maxRows)
	}
	p.setLimit(offset, limit)
}

func (p *parser) setLimit(offset, limit int) {
	if p.arranged == nil {
		a := new(arrangement)
		p.arranged = a
		p.later(func() {
			if !a.sorted { // else it belongs where the sort keys are known
				p.steps = append(p.steps, step{arrange: a})
			}
		})
	}
	p.arranged.offset, p.arranged.limit, p.arranged.limited = min(offset, math.MaxInt32), min(limit, math.MaxInt32), true
}

// compare is a total order. As in Redis, a row that lacks a key comes last in either direction, and ties are in the
// order of the last writes, reversed if the last key descends.
func (a *arrangement) compare(r, s *Row) int {
	direction := 1
	for _, k := range a.keys {
		if direction = 1; k.descending {
			direction = -1
		}
		if c := k.compare(&r.Values[k.column], &s.Values[k.column]); c != 0 {
			return c
		}
	}
	return direction * compareWrites(r, s)
}

// compare puts a missing value last in either direction.
func (k sortKey) compare(v, w *expr.Value) int {
	switch {
	case (v.Kind == expr.Missing) != (w.Kind == expr.Missing):
		return cmp.Compare(w.Kind, v.Kind)
	case k.descending:
		return compareValues(w, v)
	}
	return compareValues(v, w)
}

func compareWrites(r, s *Row) int {
	return cmp.Or(cmp.Compare(r.Version, s.Version), strings.Compare(r.Key, s.Key))
}

// compareValues is a total order, in which a list counts as its first element.
func compareValues(v, w *expr.Value) int {
	switch {
	case v.Kind != w.Kind:
		return cmp.Compare(v.Kind, w.Kind)
	case v.Kind == expr.Number:
		return cmp.Compare(v.Number, w.Number)
	case len(v.List) > 0 && len(w.List) > 0:
		return compareValues(&v.List[0], &w.List[0])
	}
	return cmp.Or(strings.Compare(v.Text, w.Text), cmp.Compare(len(v.List), len(w.List)))
}

// top sorts rows, and frees those beyond the arrangement's range.
func (a *arrangement) top(x *execution, rows []*Row) []*Row {
	if len(a.keys) > 0 {
		slices.SortFunc(rows, func(r, s *Row) int {
			if !x.spend(rowWork) {
				return 0 // ends the sort quickly
			}
			return a.compare(r, s)
		})
	}
	keep := min(len(rows), a.offset+a.limit)
	for _, row := range rows[keep:] {
		x.hold(-row.size())
	}
	clear(rows[keep:])
	return rows[:keep]
}
