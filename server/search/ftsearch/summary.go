package ftsearch

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/raftkv/raftkv/server/search/text"
)

const (
	// maxGap is the distance in words beyond which a match starts a new fragment.
	maxGap = 8
	// wordBytes is Redis's estimate of the length of a word, with which it converts LEN to bytes.
	wordBytes = 6
)

// summary holds the arguments of SUMMARIZE.
type summary struct {
	fragments, words int
	separator        string
}

// A fragment is a run of matches that are close together.
type fragment struct {
	matches []match
	score   float64 // the sum of the rarities of its distinct terms
}

func (f *fragment) start() int { return f.matches[0].start }
func (f *fragment) end() int   { return f.matches[len(f.matches)-1].end }

// choose returns the fragments with the highest scores, in the order of the text.
func (s *summary) choose(matches []match, rarity func(term string) float64) []fragment {
	var all []fragment
	for len(matches) > 0 {
		n := 1
		for n < len(matches) && matches[n].nth-matches[n-1].nth <= maxGap {
			n++
		}
		f, seen := fragment{matches: matches[:n]}, make(map[string]bool)
		for _, m := range f.matches {
			if !seen[m.term] {
				seen[m.term], f.score = true, f.score+rarity(m.term)
			}
		}
		all, matches = append(all, f), matches[n:]
	}
	slices.SortStableFunc(all, func(a, b fragment) int { return cmp.Compare(b.score, a.score) })
	chosen := all[:min(len(all), s.fragments)]
	slices.SortFunc(chosen, func(a, b fragment) int { return cmp.Compare(a.start(), b.start()) })
	return chosen
}

// context returns the bytes of value that the summary shows for chosen[i]. They end at whole words, and do not reach into
// another chosen fragment.
func (s *summary) context(value string, chosen []fragment, i int) (start, end int) {
	f := &chosen[i]
	between := f.matches[len(f.matches)-1].nth - f.matches[0].nth + 1 - len(f.matches)
	if s.words <= between {
		return f.start(), f.end()
	}
	reach := (s.words - between) / 2 * wordBytes
	start, last := max(f.start()-reach, 0), min(f.end()+reach, len(value)-1)
	if i > 0 {
		start = max(start, chosen[i-1].end())
	}
	if i+1 < len(chosen) {
		last = min(last, chosen[i+1].start())
	}
	for _, separator := range []bool{false, true} { // a word that may be cut, and then the separators next to it
		for start < f.start() && text.IsSeparator(value[start]) == separator {
			start++
		}
		for last > f.end() && text.IsSeparator(value[last]) == separator {
			last--
		}
	}
	if last == f.end() && value[last] >= utf8.RuneSelf { // text without separators
		last--
	}
	return start, last + 1
}

// head returns the summary of a value without matches: its start, up to the last separator.
func (s *summary) head(value string) string {
	words := min(s.fragments*s.words+1, len(value))
	end := min(words*wordBytes, len(value))
	for 0 < end && end < len(value) && !utf8.RuneStart(value[end]) {
		end--
	}
	head := collapseSpaces(value[:end])
	for i := len(head) - 1; i > 0; i-- {
		if text.IsSeparator(head[i]) {
			return strings.TrimRight(head[:i+1], " ")
		}
	}
	return head
}

// collapseSpaces replaces each run of ASCII white space by one space.
func collapseSpaces(s string) string {
	out := make([]byte, 0, len(s))
	for i := range len(s) {
		switch c := s[i]; {
		case c != ' ' && (c < '\t' || c > '\r'):
			out = append(out, c)
		case len(out) == 0 || out[len(out)-1] != ' ':
			out = append(out, ' ')
		}
	}
	return string(out)
}
