package text

import "unicode/utf8"

// MatchWildcard reports whether term matches pattern, in which '*' stands for any characters, '?'
// for one character, and a backslash makes the next byte literal. It takes at most
// len(pattern)*len(term) steps.
func MatchWildcard(pattern, term string) bool {
	p, t := 0, 0
	star, resume := -1, 0 // the position after the last '*', and the end of what that '*' matches
	for t < len(term) {
		switch next, ok := matchByte(pattern, p, term[t]); {
		case p < len(pattern) && pattern[p] == '*':
			p++
			star, resume = p, t
		case p < len(pattern) && pattern[p] == '?':
			p, t = p+1, t+runeLen(term[t:])
		case ok:
			p, t = next, t+1
		case star >= 0:
			resume += runeLen(term[resume:])
			p, t = star, resume
		default:
			return false
		}
	}
	for p < len(pattern) && pattern[p] == '*' {
		p++
	}
	return p == len(pattern)
}

// matchByte reports whether the literal at pattern[p] is c, and returns the position after it.
func matchByte(pattern string, p int, c byte) (next int, ok bool) {
	if p+1 < len(pattern) && pattern[p] == '\\' {
		p++
	}
	return p + 1, p < len(pattern) && pattern[p] == c
}

func runeLen(s string) int {
	_, size := utf8.DecodeRuneInString(s)
	return size
}

// A Fuzzy finds the terms within a Levenshtein distance of one term. It is not safe for concurrent
// use.
type Fuzzy struct {
	target   []rune
	distance int
	row      []int
}

// NewFuzzy returns a Fuzzy for the terms that at most distance edits turn into target.
func NewFuzzy(target string, distance int) *Fuzzy {
	runes := []rune(target)
	return &Fuzzy{runes, distance, make([]int, len(runes)+1)}
}

// Match reports whether term is close enough.
func (f *Fuzzy) Match(term string) bool {
	if extra := utf8.RuneCountInString(term) - len(f.target); extra > f.distance || -extra > f.distance {
		return false
	}
	for j := range f.row {
		f.row[j] = j
	}
	for _, r := range term {
		diagonal := f.row[0]
		f.row[0]++
		best := f.row[0]
		for j, want := range f.target {
			if r != want {
				diagonal++
			}
			diagonal, f.row[j+1] = f.row[j+1], min(diagonal, f.row[j]+1, f.row[j+1]+1)
			best = min(best, f.row[j+1])
		}
		if best > f.distance {
			return false
		}
	}
	return f.row[len(f.target)] <= f.distance
}
