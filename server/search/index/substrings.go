package index

import (
	"iter"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/server/search/query"
)

const (
	// maxSplitLength is the length of the longest term that is split into trigrams, which bounds the memory of one term.
	maxSplitLength = 128
	trigramSize    = 48 + 32 // an empty set and its entry in the map
)

// A trigram is three consecutive bytes of a term that is followed by termEnd. A term may contain that byte too, so a
// trigram only suggests a match.
type trigram uint32

const termEnd = "\x00"

// longTerms stands for all trigrams of the terms that are not split.
const longTerms trigram = 1 << 24

func trigramAt(s string, i int) trigram {
	return trigram(s[i])<<16 | trigram(s[i+1])<<8 | trigram(s[i+2])
}

// A substringIndex finds the terms of a dictionary that may contain a string. It implements WITHSUFFIXTRIE.
type substringIndex struct {
	sets map[trigram]*postings // of term IDs
}

func newSubstringIndex() *substringIndex { return &substringIndex{make(map[trigram]*postings)} }

// trigramsOf returns the distinct trigrams of a term.
func trigramsOf(text string) []trigram {
	if len(text) > maxSplitLength {
		return []trigram{longTerms}
	}
	text += termEnd
	list := make([]trigram, 0, len(text))
	for i := range len(text) - 2 {
		list = append(list, trigramAt(text, i))
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// add adds a new term, and returns the memory that it takes.
func (x *substringIndex) add(t *term) (bytes int64) {
	for _, g := range trigramsOf(t.text) {
		set := x.sets[g]
		if set == nil {
			set = new(postings)
			x.sets[g], bytes = set, bytes+trigramSize
		}
		set.add(t.id)
		bytes += recordSize
	}
	return bytes
}

// remove undoes add, and returns the memory that it frees.
func (x *substringIndex) remove(t *term) (bytes int64) {
	for _, g := range trigramsOf(t.text) {
		set := x.sets[g]
		if set.remove(t.id); set.len == 0 {
			delete(x.sets, g)
			bytes += trigramSize
		}
		bytes += recordSize
	}
	return bytes
}

// candidates returns sets whose union has all terms that match a pattern. ok is false if the pattern has no two
// consecutive literal bytes.
func (x *substringIndex) candidates(n *query.Node) (best []*postings, ok bool) {
	consider := func(sets ...*postings) {
		if !ok || totalLen(sets) < totalLen(best) {
			best, ok = sets, true
		}
	}
	for _, s := range literalsOf(n) {
		if len(s) == 2 && !ok && !strings.HasSuffix(s, termEnd) { // no trigram starts at a term's last byte
			consider(x.startingWith(s)...)
		}
		for i := range len(s) - 2 {
			consider(x.sets[trigramAt(s, i)])
		}
	}
	return slices.DeleteFunc(append(best, x.sets[longTerms]), func(p *postings) bool { return p == nil }), ok
}

// startingWith returns the sets of the trigrams that start with two bytes.
func (x *substringIndex) startingWith(pair string) (sets []*postings) {
	first := trigramAt(pair+"\x00", 0)
	for last := range trigram(256) {
		if set := x.sets[first|last]; set != nil {
			sets = append(sets, set)
		}
	}
	return sets
}

func totalLen(sets []*postings) (n int) {
	for _, set := range sets {
		if set != nil {
			n += int(set.len)
		}
	}
	return n
}

// literalsOf returns strings that every match of a pattern contains, once termEnd is appended to it.
func literalsOf(n *query.Node) []string {
	switch n.Kind {
	case query.Suffix:
		return []string{n.Text + termEnd}
	case query.Infix:
		return []string{n.Text}
	case query.Wildcard:
		return strings.FieldsFunc(n.Text+termEnd, func(r rune) bool { return r == '*' || r == '?' || r == '\\' })
	}
	return nil
}

// matching yields, in order, the terms of d that match a pattern.
func (e *evaluation) matching(d *dictionary, n *query.Node, prefix string, matches func(string) bool) iter.Seq[*term] {
	test := func(t *term) bool { return !t.isDerived() && matches(t.text) }
	if prefix == "" && d.substrings != nil {
		// A candidate costs several times as much as a term of a scan.
		if sets, ok := d.substrings.candidates(n); ok && totalLen(sets) <= d.terms.Len()/4 {
			return slices.Values(e.filterTerms(sets, test))
		}
	}
	return func(yield func(*term) bool) {
		d.terms.Ascend(prefix, func(s string, t *term) bool {
			return strings.HasPrefix(s, prefix) && e.spend(1+len(s)/16) && (!test(t) || yield(t))
		})
	}
}

// filterTerms returns the distinct terms of the sets that pass a test, sorted by their text.
func (e *evaluation) filterTerms(sets []*postings, test func(*term) bool) (found []*term) {
	for _, set := range sets {
		ids := set.small
		if set.large != nil {
			ids = set.large.ToArray()
		}
		for _, id := range ids {
			t := *e.ix.vocabulary.terms.at(id)
			if !e.spend(1 + len(t.text)/16) {
				return nil
			}
			if test(t) {
				found = append(found, t)
			}
		}
	}
	slices.SortFunc(found, func(a, b *term) int { return strings.Compare(a.text, b.text) })
	return slices.Compact(found)
}
