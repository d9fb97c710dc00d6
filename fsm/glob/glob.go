// Package glob implements Redis's glob patterns: *, ?, [a-z], [^x] and backslash escapes.
package glob

import "math"

// maxStars limits how many runs of '*' a pattern may have, not counting a trailing run. A pattern
// with more matches nothing, as in Redis since 7.0.16 (CVE-2024-31228).
const maxStars = 1000

// Match reports whether all of s matches pattern. It reproduces Redis's stringmatchlen, including
// its quirks: an unclosed class ends with the pattern, a trailing backslash is literal, ranges
// compare signed bytes, and "*" does not match an empty s (KEYS and SCAN special-case "*").
//
// Match takes at most len(pattern)*len(s) steps. On a mismatch it backtracks only to the last star,
// since earlier stars cannot reach any new position.
func Match[T ~string | ~[]byte](pattern string, s T) bool {
	matches, _ := MatchWithin(pattern, s, math.MaxInt)
	return matches
}

// MatchWithin is like Match but also returns the number of pattern bytes examined. It gives up once
// that exceeds limit.
func MatchWithin[T ~string | ~[]byte](pattern string, s T, limit int) (matches bool, examined int) {
	if len(s) == 0 {
		return pattern == "", 0
	}
	p, i, stars := 0, 0, 0
	star, from := -1, 0 // backtrack point: offsets in pattern and s after the last star
	for i < len(s) {
		if p < len(pattern) && pattern[p] == '*' {
			for ; p < len(pattern) && pattern[p] == '*'; p++ {
				examined++
			}
			if stars++; p == len(pattern) || stars > maxStars {
				return p == len(pattern), examined
			}
			star, from = p, i
			continue
		}
		if p < len(pattern) {
			n, ok := matchByte(pattern[p:], s[i])
			if examined += n; ok {
				p, i = p+n, i+1
				continue
			}
		}
		if star < 0 || examined > limit {
			return false, examined
		}
		from++
		p, i = star, from
	}
	for ; p < len(pattern) && pattern[p] == '*'; p++ {
		examined++
	}
	return p == len(pattern), examined
}

// MatchesAllWithPrefix reports whether pattern ends with a star and matches prefix, and thus matches every string
// that starts with prefix.
func MatchesAllWithPrefix(pattern, prefix string) bool {
	last, onlyStars := "", true
	for rest := pattern; rest != ""; rest = rest[len(last):] {
		n, _ := matchByte(rest, 0)
		last = rest[:n]
		onlyStars = onlyStars && last == "*"
	}
	return last == "*" && (onlyStars || Match(pattern, prefix))
}

// matchByte matches c against the first element of pattern, which is not a star, and returns the
// element's length.
func matchByte(pattern string, c byte) (n int, ok bool) {
	switch {
	case pattern[0] == '?':
		return 1, true
	case pattern[0] == '[':
		return matchClass(pattern, c)
	case pattern[0] == '\\' && len(pattern) >= 2:
		return 2, pattern[1] == c
	}
	return 1, pattern[0] == c
}

// matchClass matches c against the bracketed class at the start of pattern.
func matchClass(pattern string, c byte) (n int, ok bool) {
	i := 1
	not := i < len(pattern) && pattern[i] == '^'
	if not {
		i++
	}
	for i < len(pattern) && pattern[i] != ']' {
		rest := pattern[i:]
		switch {
		case rest[0] == '\\' && len(rest) >= 2:
			ok = ok || rest[1] == c
			i += 2
		case len(rest) >= 3 && rest[1] == '-':
			lo, hi := int8(rest[0]), int8(rest[2])
			ok = ok || min(lo, hi) <= int8(c) && int8(c) <= max(lo, hi)
			i += 3
		default:
			ok = ok || rest[0] == c
			i++
		}
	}
	return min(i+1, len(pattern)), ok != not
}
