package text

import (
	"strings"
	"unicode/utf8"

	"golang.org/x/text/cases"
)

// SortKey returns the form in which a sortable field keeps s. Unlike Fold, it applies Unicode's full case folding, as
// Redis does, so "Maße" and "MASSE" are equal.
func SortKey(s string) string {
	if !utf8.ValidString(s) || !strings.ContainsFunc(s, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return Fold(s)
	}
	return cases.Fold().String(s)
}
