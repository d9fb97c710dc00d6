package schema

import (
	"slices"
	"strings"
)

// dottedI is how other programs write İ in lowercase. Terms have a plain i for either form, but stop words and synonyms are
// stored as they were given.
const dottedI = "i\u0307"

func undotted(s string) string { return strings.ReplaceAll(s, dottedI, "i") }

// indexTerms derives stopTerms and dotted.
func (d *Definition) indexTerms() {
	isDotted := func(s string) bool { return strings.Contains(s, dottedI) }
	if d.stopTerms = d.StopWords; slices.ContainsFunc(d.StopWords, isDotted) {
		d.stopTerms = nil
		for _, word := range d.StopWords {
			d.stopTerms = append(d.stopTerms, undotted(word))
		}
		slices.Sort(d.stopTerms)
	}
	d.dotted = nil
	for _, s := range d.Synonyms {
		if isDotted(s.Term) {
			d.dotted = append(d.dotted, Synonym{undotted(s.Term), s.Groups})
		}
	}
}

// IsStopWord reports whether a term in lowercase is neither indexed nor searched for.
func (d *Definition) IsStopWord(term string) bool {
	_, found := slices.BinarySearch(d.stopTerms, term)
	return found
}

// GroupsOf returns the groups of synonyms that a term in lowercase belongs to.
func (d *Definition) GroupsOf(term string) (groups []string) {
	if i, ok := slices.BinarySearchFunc(d.Synonyms, term, func(s Synonym, term string) int { return strings.Compare(s.Term, term) }); ok {
		groups = d.Synonyms[i].Groups
	}
	for _, s := range d.dotted {
		if s.Term == term {
			groups = slices.Concat(groups, s.Groups)
		}
	}
	return groups
}
