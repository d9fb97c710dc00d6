package index

import (
	"fmt"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/raftkv/raftkv/server/search/profile"
	"github.com/raftkv/raftkv/server/search/query"
)

// A profiled is a clause that measures its work for FT.PROFILE.
type profiled struct {
	clause
	record *profile.Clause
}

// unwrap returns c without its measurement, for code that depends on the type or identity of a clause.
func unwrap(c clause) clause {
	if p, ok := c.(*profiled); ok {
		return p.clause
	}
	return c
}

func (c *profiled) collect(e *evaluation) *roaring.Bitmap {
	start := time.Now()
	docs := c.clause.collect(e)
	c.record.Time += time.Since(start)
	c.record.Reads += int(docs.GetCardinality())
	return docs
}

func (c *profiled) visit(e *evaluation, d *document) (float64, bool) {
	if e.matched { // scoring belongs to a later stage
		return c.clause.visit(e, d)
	}
	start := time.Now()
	score, ok := c.clause.visit(e, d)
	c.record.Time += time.Since(start)
	c.record.Reads++
	return score, ok
}

// profileTypes has Redis's names for the kinds of nodes other than terms, patterns and tags.
var profileTypes = map[query.Kind]string{
	query.Nothing: "EMPTY", query.Everything: "WILDCARD", query.Intersect: "INTERSECT", query.Union: "UNION", query.Not: "NOT",
	query.Optional: "OPTIONAL", query.Numeric: "NUMERIC", query.Geo: "GEO", query.Missing: "MISSING", query.Keys: "ID-LIST-SORTED",
	query.Within: "METRIC SORTED BY ID - VECTOR DISTANCE", query.Nearest: "VECTOR", query.Shape: "GEO-SHAPE",
}

// measure returns the record of n, which includes what work does and what it compiles.
func (e *evaluation) measure(n *query.Node, work func()) *profile.Clause {
	parent, record, start := e.profiling, &profile.Clause{Type: profileTypes[n.Kind]}, time.Now()
	parent.Children, e.profiling = append(parent.Children, record), record
	work()
	e.profiling, record.Time = parent, time.Since(start)
	return record
}

// compileProfiled is compile for FT.PROFILE.
func (e *evaluation) compileProfiled(n *query.Node) clause {
	var c clause
	texts := len(e.texts)
	record := e.measure(n, func() { c = e.compileClause(n) })
	record.Estimate = min(c.estimate().size, e.ix.Len())
	switch {
	case n.Kind == query.Union:
		record.QueryType = "UNION"
	case n.Kind == query.Numeric:
		record.Term = fmt.Sprintf("%g - %g", n.Range.Min, n.Range.Max)
	case n.Kind == query.Geo:
		record.Term = fmt.Sprintf("%g,%g - %g %s", n.Circle.Longitude, n.Circle.Latitude, n.Circle.Radius, n.Circle.Unit)
	case n.Kind == query.Missing:
		record.Term = e.ix.fields[n.Field].Name
	case record.Type != "":
	case len(e.texts) > texts:
		describeTerms(record, n, e.texts[texts:])
	default: // the remaining kind is a shape
		record.Type = "GEO-SHAPE"
	}
	return &profiled{c, record}
}

// describeTerms completes the record of a term, pattern or tag clause, which has been compiled to clauses.
func describeTerms(record *profile.Clause, n *query.Node, clauses []*termsClause) {
	termType, queryType := "TEXT", "PREFIX - "+n.Text
	switch n.Kind {
	case query.Tag:
		termType, queryType = "TAG", "TAG"
	case query.Fuzzy:
		queryType = "FUZZY - " + n.Text
	case query.Wildcard:
		queryType = "WILDCARD - " + n.Text
	}
	var terms []*profile.Clause
	for _, c := range clauses {
		for _, t := range c.terms {
			terms = append(terms, &profile.Clause{Type: termType, Term: t.text, Estimate: int(t.docs)})
		}
	}
	switch len(terms) {
	case 0:
		record.Type, record.Term = "EMPTY", n.Text
	case 1:
		record.Type, record.Term = termType, terms[0].Term
	default:
		record.Type, record.QueryType, record.Children, record.Expanded = "UNION", queryType, terms, true
	}
}
