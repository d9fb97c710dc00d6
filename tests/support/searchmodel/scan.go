package searchmodel

import (
	"math"
	"slices"
	"strings"
	"unicode"
)

// A word is one word of a document, in lowercase.
type word struct{ field, text string }

// positions returns the positions of the words that satisfy test, in the fields that a clause's
// prefix names. The body continues the title's numbering, and a field's values are 100 apart.
func (d *Document) positions(fields string, test func(word) bool) []int {
	var found []int
	position := 0
	for i, values := range [][]string{d.Title, d.Body} {
		field := []string{"title", "body"}[i]
		for nth, value := range values {
			if nth > 0 {
				position += 99
			}
			for text := range strings.FieldsFuncSeq(strings.ToLower(value), func(r rune) bool { return !unicode.IsLetter(r) }) {
				if slices.Contains(d.stopWords, text) {
					continue
				}
				if position++; (fields == "" || strings.Contains(fields, field)) && test(word{field, text}) {
					found = append(found, position)
				}
			}
		}
	}
	return found
}

// near reports whether chosen can be extended by one position of each list, with at most slop other
// positions between them.
func near(chosen []int, lists [][]int, slop int, inOrder bool) bool {
	if len(lists) == 0 {
		return slices.Max(chosen)-slices.Min(chosen)+1-len(chosen) <= slop && (!inOrder || slices.IsSorted(chosen))
	}
	return slices.ContainsFunc(lists[0], func(p int) bool { return near(append(chosen, p), lists[1:], slop, inOrder) })
}

// withinEdits reports whether at most edits insertions, deletions and substitutions turn a into b.
func withinEdits(a, b []rune, edits int) bool {
	switch {
	case edits < 0:
		return false
	case len(a) == 0 || len(b) == 0:
		return len(a)+len(b) <= edits
	case a[0] == b[0]:
		return withinEdits(a[1:], b[1:], edits)
	}
	return withinEdits(a[1:], b, edits-1) || withinEdits(a, b[1:], edits-1) || withinEdits(a[1:], b[1:], edits-1)
}

// kilometers returns the distance between a and b by the spherical law of cosines.
func kilometers(a, b Point) float64 {
	const radius, degree = 6372.797560856, math.Pi / 180
	sinA, cosA := math.Sincos(a.Latitude * degree)
	sinB, cosB := math.Sincos(b.Latitude * degree)
	return radius * math.Acos(max(min(sinA*sinB+cosA*cosB*math.Cos((a.Longitude-b.Longitude)*degree), 1), -1))
}
