package searchmodel

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
)

// A Query is a random search.
type Query struct {
	// Args holds the arguments of FT.SEARCH after the index's name. They include NOCONTENT.
	Args []string

	schema  *Schema
	matches func(*Document) bool
	// rank is what SORTBY orders by, smallest first, or nil if the order depends on scores.
	rank          func(*Document) float64
	k             int // the limit of a KNN clause, or MaxInt
	offset, limit int
}

// NewQuery returns a random query for an index that Create defines.
func NewQuery(r *rand.Rand) Query { return basic(false).NewQuery(r) }

// NewQuery returns a random query for an index with the schema s.
func (s *Schema) NewQuery(r *rand.Rand) Query {
	g := s.newGenerator(r)
	c := g.root(3)
	q := Query{Args: []string{c.text, "NOCONTENT"}, schema: s, matches: c.matches, k: math.MaxInt, limit: 10000}
	switch order := r.IntN(5); {
	case order == 0 && g.dialect > 1:
		q.nearest(g)
	case order == 1:
		q.sortByNumber("ASC", 1)
	case order == 2:
		q.sortByNumber("DESC", -1)
	}
	if r.IntN(8) == 0 {
		low, matches := number(r), q.matches
		q.Args = append(q.Args, "FILTER", "n", "("+format(low), "+inf")
		q.matches = func(d *Document) bool {
			return matches(d) && slices.ContainsFunc(d.Numbers, func(x float64) bool { return x > low })
		}
	}
	if r.IntN(3) == 0 {
		q.offset, q.limit = r.IntN(4), 1+r.IntN(8)
	}
	q.Args = append(q.Args, "LIMIT", strconv.Itoa(q.offset), strconv.Itoa(q.limit))
	q.Args = append(q.Args, g.queryOptions()...)
	return q
}

func (q *Query) nearest(g *generator) {
	target, matches := vector(g.Rand), q.matches
	q.k = g.IntN(12)
	q.Args[0] = fmt.Sprintf("(%s)=>[KNN %d @v %s AS distance]", q.Args[0], q.k, g.param(g.schema.vector.blob(target)))
	q.Args = append(q.Args, "SORTBY", "distance")
	q.matches = func(d *Document) bool { return len(d.Vectors) > 0 && matches(d) }
	q.rank = func(d *Document) float64 { return g.schema.vector.distance(d, target) }
}

func (q *Query) sortByNumber(direction string, sign float64) {
	q.Args = append(q.Args, "SORTBY", "n", direction)
	q.rank = func(d *Document) float64 {
		if len(d.Numbers) == 0 {
			return math.Inf(1)
		}
		return sign * d.Numbers[0]
	}
}

// Check returns an error unless total and keys are a correct reply to q on docs. It accepts ties, and
// rows that are ordered by score, in any order.
func (q Query) Check(docs map[string]Document, total int, keys []string) error {
	rank := func(d *Document) float64 {
		if q.rank == nil {
			return 0
		}
		return q.rank(d)
	}
	ranks := make(map[string]float64)
	var want []string
	for key, d := range docs {
		if q.matches(q.schema.indexed(d)) {
			ranks[key], want = rank(&d), append(want, key)
		}
	}
	slices.SortFunc(want, func(a, b string) int { return cmp.Or(cmp.Compare(ranks[a], ranks[b]), cmp.Compare(a, b)) })
	want = want[:min(len(want), q.k)]
	page := want[min(q.offset, len(want)):min(q.offset+q.limit, len(want))]
	if total != len(want) || len(keys) != len(page) {
		return fmt.Errorf("%q: got %d rows %q of %d, want %d rows such as %q of %d", q.Args, len(keys), keys, total, len(page), page, len(want))
	}
	for i, key := range keys {
		if got, ok := ranks[key]; !ok || got != ranks[page[i]] || slices.Contains(keys[:i], key) {
			return fmt.Errorf("%q: row %d of %q is %s, want rows such as %q", q.Args, i, keys, docs[key].JSON(), page)
		}
	}
	return nil
}
