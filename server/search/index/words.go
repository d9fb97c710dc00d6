package index

import (
	"iter"
	"slices"

	"github.com/raftkv/raftkv/server/search/query"
)

// A Word is a word of the text fields, as opposed to a stem or a phonetic code.
type Word struct {
	Text      string
	Documents int  // that contain it in any field
	InFields  bool // it occurs in one of the fields that the caller has named
}

// Word returns the word s, if a document contains it.
func (ix *Index) Word(s string, fields query.FieldSet) (Word, bool) {
	t, ok := ix.words.terms.Get(s)
	if !ok || t.isDerived() {
		return Word{}, false
	}
	return t.word(fields), true
}

// Words yields all words in order.
func (ix *Index) Words(fields query.FieldSet) iter.Seq[Word] {
	return func(yield func(Word) bool) {
		ix.words.terms.Scan(func(_ string, t *term) bool { return t.isDerived() || yield(t.word(fields)) })
	}
}

func (t *term) word(fields query.FieldSet) Word {
	return Word{t.text, int(t.docs), slices.ContainsFunc(t.postings, func(p postings) bool { return fields.Has(int(p.field)) })}
}

// MatchedTerms returns at most limit of the words, stems and tags through which the document matches, in the order of the
// query.
func (h *Hit) MatchedTerms(limit int) []string {
	if h.m.root == nil {
		return nil
	}
	terms := h.m.e.appendMatched(nil, h.m.root, h.doc)
	return terms[:min(len(terms), limit)]
}

func (e *evaluation) appendMatched(terms []string, c clause, d *document) []string {
	if _, ok := c.visit(e, d); !ok || e.err != nil {
		return terms
	}
	var children []clause
	switch c := unwrap(c).(type) {
	case *intersection:
		children = c.children
	case *union:
		children = c.children
	case *optional:
		children = []clause{c.child}
	case *termsClause:
		for _, f := range c.find(e, d) {
			if t := c.terms[f.rank]; c.occurs(e, t.term, f.run) {
				terms = append(terms, t.text)
			}
		}
	}
	for _, child := range children {
		terms = e.appendMatched(terms, child, d)
	}
	return terms
}
