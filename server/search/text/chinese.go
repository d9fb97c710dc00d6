package text

import (
	"iter"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/go-ego/gse"
)

const chinese = "chinese"

// IsSegmented reports whether a language, whose name may be in any case, has no spaces between its words.
func IsSegmented(language string) bool { return strings.EqualFold(language, chinese) }

// Split is like Words. If segmented is set, it also splits at punctuation of any script, and divides Chinese characters
// into words.
func Split(s string, segmented bool) iter.Seq[Word] {
	if !segmented {
		return Words(s)
	}
	return func(yield func(Word) bool) {
		for w := range Words(s) {
			if !splitWord(s, w.Start, w.End, yield) {
				return
			}
		}
	}
}

type runeClass int

const (
	otherRune runeClass = iota
	hanRune
	breakRune
)

func classOf(r rune) runeClass {
	switch {
	case r < utf8.RuneSelf || r == utf8.RuneError:
		return otherRune
	case unicode.Is(unicode.Han, r):
		return hanRune
	case unicode.IsPunct(r) || unicode.IsSpace(r):
		return breakRune
	}
	return otherRune
}

// maxRun bounds the bytes of Chinese characters that are segmented together.
const maxRun = 768

// splitWord yields the words of s[start:end], which has no ASCII separator.
func splitWord(s string, start, end int, yield func(Word) bool) bool {
	for start < end {
		first, _ := utf8.DecodeRuneInString(s[start:end])
		class, stop := classOf(first), end
		for i, r := range s[start:end] {
			if classOf(r) != class || class == hanRune && i >= maxRun {
				stop = start + i
				break
			}
		}
		switch run := s[start:stop]; class {
		case hanRune:
			lengths := segment(run)
			for i := 0; i < len(run); i += lengths[i] {
				if !yield(Word{run[i : i+lengths[i]], start + i, start + i + lengths[i]}) {
					return false
				}
			}
		case otherRune:
			if term := normalize(run); term != "" && !yield(Word{term, start, stop}) {
				return false
			}
		}
		start = stop
	}
	return true
}

// The lexicon has a line for each word of simplified Chinese, with its inverse document frequency. Package gse's own
// segmenter would copy such a list into the heap, so the words are searched in place, through their sorted offsets.
var lexiconLines = sync.OnceValue(func() []uint32 {
	offsets, at := make([]uint32, 0, strings.Count(gse.ZhIdf, "\n")+1), 0
	for line := range strings.Lines(gse.ZhIdf) {
		offsets, at = append(offsets, uint32(at)), at+len(line)
	}
	slices.SortFunc(offsets, func(a, b uint32) int { return strings.Compare(gse.ZhIdf[a:], gse.ZhIdf[b:]) })
	return offsets
})

// lookUp returns the cost of a word, or 0 if the lexicon lacks it. lines must include those that start with word, and rest is
// exactly those.
func lookUp(lines []uint32, word string) (cost float64, rest []uint32) {
	lines = lines[sort.Search(len(lines), func(i int) bool { return gse.ZhIdf[lines[i]:] >= word }):]
	rest = lines[:sort.Search(len(lines), func(i int) bool { return !strings.HasPrefix(gse.ZhIdf[lines[i]:], word) })]
	if len(rest) > 0 {
		if after, whole := strings.CutPrefix(gse.ZhIdf[int(rest[0])+len(word):], " "); whole {
			number, _, _ := strings.Cut(after, "\n")
			cost, _ = strconv.ParseFloat(strings.TrimSpace(number), 64)
		}
	}
	return cost, rest
}

// segment finds the likeliest words of a run of Chinese characters: those whose costs have the lowest sum. It returns the
// length of the word that starts at each offset.
func segment(run string) (lengths []int) {
	const characterCost = 8 // two characters cost more than the rarest word
	lengths, costs := make([]int, len(run)), make([]float64, len(run)+1)
	for start := len(run); start > 0; {
		_, size := utf8.DecodeLastRuneInString(run[:start])
		start -= size
		lengths[start], costs[start] = size, characterCost+costs[start+size]
		for end, lines := start+size, lexiconLines(); end < len(run) && len(lines) > 0; {
			end += runeLen(run[end:])
			var cost float64
			if cost, lines = lookUp(lines, run[start:end]); cost > 0 && cost+costs[end] <= costs[start] {
				lengths[start], costs[start] = end-start, cost+costs[end]
			}
		}
	}
	return lengths
}
