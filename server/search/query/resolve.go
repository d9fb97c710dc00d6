package query

import (
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/server/search/text"
)

// A resolver completes a parsed tree with what depends on the whole of a clause or on the options:
// proximity, stems and synonyms, and the distances that the query yields.
type resolver struct {
	*parser
	query    *Query
	stemmer  text.Stemmer
	inFields FieldSet
	phonetic bool // a field has PHONETIC
	vectors  int
}

// resolve returns the node that replaces n.
func (r *resolver) resolve(n *Node, verbatim bool) *Node {
	if r.err != nil {
		return n
	}
	switch n.Kind {
	case Term:
		return r.resolveTerm(n, verbatim)
	case Prefix, Suffix, Infix, Wildcard, Fuzzy:
		n.Fields = n.Fields.intersect(r.inFields)
	case Tag:
		for _, tag := range n.Children {
			r.checkEmpty(tag, r.def.Fields[n.Field].IndexEmpty)
		}
		if r.opts.UnscoredTags {
			n.Weight = 0
		}
		return n
	case Intersect:
		r.setProximity(n)
	case Numeric:
		r.checkRange(n)
	case Within, Nearest:
		r.checkVector(n)
		r.yield(n.Vector)
	}
	for i, child := range n.Children {
		n.Children[i] = r.resolve(child, verbatim || n.Exact)
	}
	return n
}

func (r *resolver) resolveTerm(n *Node, verbatim bool) *Node {
	if n.Text == "" {
		r.checkEmpty(n, n.Fields.All() || r.among(n.Fields, func(f *schema.Field) bool { return f.IndexEmpty }) != noFields)
	}
	stemmed := n.Fields
	if !stemmed.All() {
		stemmed = r.among(n.Fields, func(f *schema.Field) bool { return !f.NoStem })
	}
	n.Fields = n.Fields.intersect(r.inFields)
	if verbatim || n.verbatim || n.Text == "" || r.opts.Expander == NoExpander {
		return n
	}
	all, sounds := r.opts.Expander == StemsAndSynonyms, r.sounds(n)
	if stemmed == noFields && !sounds && !r.segmented {
		return n
	}
	union := r.node(Union, n)
	union.Fields = n.Fields
	if all || r.opts.Expander == Synonyms {
		for _, synonym := range r.synonyms(n.Text) {
			r.expand(union, synonym, n.Fields)
		}
	}
	if all && sounds || r.opts.Expander == Sounds {
		if code, ok := text.Sound(n.Text); ok {
			r.expand(union, code, n.Fields)
		}
	}
	switch {
	case !all && r.opts.Expander != Stems:
	case r.segmented:
		r.expandSegments(union, n)
	case stemmed != noFields:
		// The stem itself is a word that documents hold without the prefix.
		stem := r.stemmer.Stem(n.Text)
		r.expand(union, text.StemPrefix+stem, stemmed.intersect(r.inFields))
		if stem != n.Text {
			r.expand(union, stem, stemmed.intersect(r.inFields))
		}
	}
	if len(union.Children) == 1 {
		return n
	}
	return union
}

func (r *resolver) expand(union *Node, term string, fields FieldSet) {
	n := r.node(Term)
	n.Text, n.Fields, n.expanded = term, fields, true
	union.Children = append(union.Children, n)
}

// among returns the fields of set that satisfy keep.
func (r *resolver) among(set FieldSet, keep func(*schema.Field) bool) FieldSet {
	kept := noFields
	for nth, f := range r.texts {
		if set.Has(nth) && keep(f) {
			kept = kept.with(nth)
		}
	}
	return kept
}

// synonyms returns the other terms that share a group with term, in order.
func (r *resolver) synonyms(term string) []string {
	var terms []string
	for _, group := range r.def.GroupsOf(term) {
		for member := range r.def.TermsOf(group) {
			terms = append(terms, text.Fold(member))
		}
	}
	slices.Sort(terms)
	return slices.DeleteFunc(slices.Compact(terms), func(s string) bool { return s == term })
}

func (r *resolver) setProximity(n *Node) {
	if r.opts.HasSlop {
		n.Slop = max(r.opts.Slop, NoSlop)
	}
	n.InOrder = r.opts.InOrder
	if n.attrs != nil {
		n.InOrder = n.InOrder || n.attrs.inOrder
		if n.attrs.slop != NoSlop {
			n.Slop = n.attrs.slop
		}
	}
	switch {
	case r.def.NoOffsets:
		n.Slop, n.InOrder = NoSlop, false
	case n.Exact:
		n.Slop, n.InOrder = 0, true
	case n.InOrder && n.Slop == NoSlop:
		n.Slop = math.MaxInt32
	}
	if n.InOrder {
		slices.SortStableFunc(n.Children, func(a, b *Node) int { return a.serial - b.serial })
	}
}

func (r *resolver) checkEmpty(n *Node, indexed bool) {
	if n.Kind == Term && n.Text == "" && !indexed && !n.fromParam {
		r.failf("Use `INDEXEMPTY` in field creation in order to index and query for empty strings")
	}
}

// checkRange rejects an inverted range. Redis validates queries only on an index with a text or tag
// field that lacks INDEXEMPTY; on other indexes such a range matches nothing.
func (r *resolver) checkRange(n *Node) {
	validated := func(f schema.Field) bool { return (f.Type == schema.Text || f.Type == schema.Tag) && !f.IndexEmpty }
	if n.Range.Min > n.Range.Max && slices.ContainsFunc(r.def.Fields, validated) {
		r.failf("Invalid numeric range (min > max): @%s:[%s %s]", r.def.Fields[n.Field].Name, formatF(n.Range.Min), formatF(n.Range.Max))
	}
}

// yield adds the distance of a vector clause to the query's results, if it has a name.
func (r *resolver) yield(v *Vector) {
	r.vectors++
	switch {
	case r.vectors > maxDistances:
		r.failf("Query is too complex: the limit is %d vector clauses", maxDistances)
	case v.name == "":
	case r.def.Field(v.name) >= 0:
		r.failf("Property `%s` already exists in schema", v.name)
	case slices.Contains(r.query.Distances, v.name):
		r.failf("Property `%s` specified more than once", v.name)
	default:
		v.Distance = len(r.query.Distances)
		r.query.Distances = append(r.query.Distances, v.name)
	}
}
