package index

import (
	"cmp"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/raftkv/raftkv/server/search/query"
	"github.com/raftkv/raftkv/server/search/text"
)

// Limits on the patterns of one query.
const (
	maxScans    = 256       // patterns without a fixed prefix, each of which may read a whole dictionary
	maxExpanded = 1_000_000 // terms that all patterns match
)

// maxSearched is the number of terms up to which a visit always searches the document for each term.
// With more, it may instead look up each of the document's terms.
const maxSearched = 8

// A termsClause matches the documents that contain any of some terms of one dictionary.
type termsClause struct {
	plan
	terms  []queryTerm
	ranks  map[uint32]int // the positions in terms by term ID, if there are more than maxSearched
	fields query.FieldSet
	weight float64
	// pattern makes only the first matching term count toward the score, as in Redis.
	pattern bool
}

type queryTerm struct {
	*term
	idf float64
}

// A foundTerm is a term of a clause that the visited document contains.
type foundTerm struct {
	rank int
	run  []occurrence
}

// compileTerms compiles a term or a pattern.
func (e *evaluation) compileTerms(d *dictionary, n *query.Node) clause {
	c := &termsClause{fields: n.Fields, weight: n.Weight, pattern: n.Kind != query.Term}
	if c.pattern {
		e.expand(c, d, n)
	} else if t, ok := d.terms.Get(n.Text); ok {
		c.add(e, t)
	}
	return c.finish(e)
}

// compileTags makes one clause of all plain tags, so that a long list costs a visit no more than the
// document's own terms do.
func (e *evaluation) compileTags(n *query.Node) clause {
	d := e.ix.fields[n.Field].tags
	plain := &termsClause{weight: 1}
	clauses := []clause{plain}
	seen := make(map[*term]bool)
	for _, tag := range n.Children {
		if tag.Kind != query.Term {
			clauses = append(clauses, e.compileTerms(d, tag))
		} else if t, ok := d.terms.Get(tag.Text); ok && !seen[t] {
			seen[t] = true
			plain.add(e, t)
		}
	}
	plain.finish(e)
	if len(clauses) == 1 {
		plain.weight = n.Weight
		return plain
	}
	return newUnion(clauses, n.Weight)
}

// expand adds the terms that match the pattern n to c.
func (e *evaluation) expand(c *termsClause, d *dictionary, n *query.Node) {
	if n.Kind != query.Wildcard && n.Kind != query.Fuzzy && len(n.Text) < e.query.MinPrefix {
		return
	}
	prefix, matches := matcher(n)
	if prefix == "" {
		if e.scans++; e.scans > maxScans {
			e.failf("Query is too complex: the limit is %d suffix, infix, wildcard and fuzzy terms", maxScans)
		}
	}
	for t := range e.matching(d, n, prefix, matches) {
		if c.add(e, t) {
			if e.expanded++; !e.reserve(expansionBytes) {
				return
			}
		}
		if limit := e.query.MaxExpansions; limit > 0 && len(c.terms) > limit {
			e.failf("Max prefix expansions limit was reached: `%s` matches more than %d terms (search-max-prefix-expansions)", n.Text, limit)
			return
		} else if e.expanded > maxExpanded {
			e.failf("Query is too complex: its patterns match more than %d terms", maxExpanded)
			return
		}
	}
}

// matcher returns a prefix of every term that matches a pattern, and a test for the terms with it.
func matcher(n *query.Node) (prefix string, matches func(string) bool) {
	switch n.Kind {
	case query.Prefix:
		return n.Text, func(string) bool { return true }
	case query.Suffix:
		return "", func(s string) bool { return strings.HasSuffix(s, n.Text) }
	case query.Infix:
		return "", func(s string) bool { return strings.Contains(s, n.Text) }
	case query.Wildcard:
		return n.Text[:strings.IndexAny(n.Text+"*", `*?\`)], func(s string) bool { return text.MatchWildcard(n.Text, s) }
	}
	fuzzy := text.NewFuzzy(n.Text, n.Edits)
	return "", func(s string) bool { return (s != "" || !n.SkipEmpty) && fuzzy.Match(s) }
}

func (t *term) isStem() bool {
	return t.dictionary.field == textField && strings.HasPrefix(t.text, text.StemPrefix)
}

// isDerived reports whether t is a stem or a phonetic code, which no pattern matches.
func (t *term) isDerived() bool { return t.isStem() || t.dictionary.sounds && text.IsSound(t.text) }

// add adds t if it occurs in the clause's fields, and reports whether it does.
func (c *termsClause) add(e *evaluation, t *term) bool {
	before := c.size
	for i := range t.postings {
		if p := &t.postings[i]; c.fields.Has(int(p.field)) {
			c.size += int(p.len)
			c.cost += 1 + len(p.small)/4 + int(p.len)/bitmapSpeedup
		}
	}
	if c.size > before {
		c.terms = append(c.terms, queryTerm{t, e.corpus.idf(t)})
	}
	return c.size > before
}

// finish completes c after the last call of add.
func (c *termsClause) finish(e *evaluation) clause {
	e.texts = append(e.texts, c)
	if len(c.terms) > maxSearched {
		c.ranks = make(map[uint32]int, len(c.terms))
		for rank, t := range c.terms {
			c.ranks[t.id] = rank
		}
	}
	return c
}

func (c *termsClause) collect(e *evaluation) *roaring.Bitmap {
	var ids []uint32
	docs := roaring.New()
	for _, t := range c.terms {
		for i := range t.postings {
			p := &t.postings[i]
			if !c.fields.Has(int(p.field)) || !e.spend(1+len(p.small)/4+int(p.len)/bitmapSpeedup) {
				continue
			}
			if ids = append(ids, p.small...); p.large != nil {
				docs.Or(p.large)
			}
		}
	}
	if len(ids) > 0 {
		docs.Or(e.bitmapOf(ids))
	}
	return docs
}

func (c *termsClause) visit(e *evaluation, d *document) (total float64, matched bool) {
	for _, f := range c.find(e, d) {
		t := c.terms[f.rank]
		if !c.occurs(e, t.term, f.run) {
			continue
		}
		if e.scoring != nil && !(c.pattern && matched) {
			total = e.scoring.either(total, e.scoring.term(t.idf, e.ix.frequency(t.term, f.run), d))
		}
		matched = true
	}
	return c.weight * total, matched
}

// find returns the terms of c that d contains in any field, in the order of c.terms. Unlike the order
// of term IDs, that order is the same on every node, so scores are too.
func (c *termsClause) find(e *evaluation, d *document) []foundTerm {
	e.found = e.found[:0]
	switch {
	case !e.spend(1):
	case c.ranks == nil || len(c.terms) < len(d.occurrences)/4:
		e.spend(len(c.terms) / 4)
		for rank, t := range c.terms {
			if run := d.occurrencesOf(t.id); len(run) > 0 {
				e.found = append(e.found, foundTerm{rank, run})
			}
		}
	default:
		e.spend(len(d.occurrences) / 4)
		for rest := d.occurrences; len(rest) > 0; {
			run := leadingRun(rest, rest[0].term())
			if rank, ok := c.ranks[run[0].term()]; ok {
				e.found = append(e.found, foundTerm{rank, run})
			}
			rest = rest[len(run):]
		}
		slices.SortFunc(e.found, func(a, b foundTerm) int { return cmp.Compare(a.rank, b.rank) })
	}
	return e.found
}

// occurs reports whether any of run, the occurrences of t, is in the clause's fields. It appends
// their positions if the visit needs them.
func (c *termsClause) occurs(e *evaluation, t *term, run []occurrence) bool {
	if t.dictionary.field != textField {
		return true
	}
	e.spend(len(run) / 8)
	found := false
	for _, o := range run {
		if !c.fields.Has(o.field()) {
			continue
		}
		if e.tracking == 0 {
			return true
		}
		found, e.positions = true, append(e.positions, o.position())
	}
	if len(e.positions) > maxPosition {
		e.failf("Query is too complex: its phrases match more than %d words of one document", maxPosition)
	}
	return found
}
