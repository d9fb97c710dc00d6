package schema

import (
	"slices"
	"strings"
)

// dottedI is how other programs write İ in lowercase. Terms have a plain i for either form, but stop words and synonyms are
// stored as they were given.
const dottedI = "i\u0307"

func undotted(s string) string { return strings.ReplaceAll(s, dottedI, "i") }

// indexTerms derives stopTerms.
func (d *Definition) indexTerms() {
	isDotted := func(s string) bool { return strings.Contains(s, dottedI) }
	if d.stopTerms = d.StopWords; slices.ContainsFunc(d.StopWords, isDotted) {
		d.stopTerms = nil
		for _, word := range d.StopWords {
			d.stopTerms = append(d.stopTerms, undotted(word))
		}
		slices.Sort(d.stopTerms)
	}
}

// IsStopWord reports whether a term in lowercase is neither indexed nor searched for.
func (d *Definition) IsStopWord(term string) bool {
	_, found := slices.BinarySearch(d.stopTerms, term)
	return found
}
