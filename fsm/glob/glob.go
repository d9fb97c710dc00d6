// Package glob matches Redis's patterns: * ? [a-z] [^x] and \ to escape.
package glob

import "math"

// maxStars is how many separate stars a pattern may have before the last one. With more
// of them, Redis (7.0.16, CVE-2024-31228) says that nothing matches.
const maxStars = 1000

// Match says whether the whole of s matches pattern, byte by byte, exactly as Redis's
// stringmatchlen does, with its oddities: a class that is never closed ends with the
// pattern, a backslash at the end stands for itself, ranges compare bytes as signed
// numbers, and no star matches an empty s (KEYS and SCAN take "*" for everything
// before they ask). It takes at most len(pattern) * len(s) steps: if the part after a star
// does not match, only the last star is tried again at the next byte, because an earlier
// one could only reach the same places.
func Match[T ~string | ~[]byte](pattern string, s T) bool {
	matches, _ := MatchWithin(pattern, s, math.MaxInt)
	return matches
}

// MatchWithin is Match, and also says at how many bytes of the pattern it has looked. If that is
// more than most, it has given up.
func MatchWithin[T ~string | ~[]byte](pattern string, s T, most int) (matches bool, looked int) {
	if len(s) == 0 {
		return pattern == "", 0
	}
	p, i, stars := 0, 0, 0
	star, from := -1, 0 // the pattern after the last star, and where in s it was tried
	for i < len(s) {
		if p < len(pattern) && pattern[p] == '*' {
			for ; p < len(pattern) && pattern[p] == '*'; p++ {
				looked++
			}
			if stars++; p == len(pattern) || stars > maxStars {
				return p == len(pattern), looked
			}
			star, from = p, i
			continue
		}
		if p < len(pattern) {
			n, ok := one(pattern[p:], s[i])
			if looked += n; ok {
				p, i = p+n, i+1
				continue
			}
		}
		if star < 0 || looked > most {
			return false, looked
		}
		from++
		p, i = star, from
	}
	for ; p < len(pattern) && pattern[p] == '*'; p++ {
		looked++
	}
	return p == len(pattern), looked
}

// one matches a byte against the first element of a pattern that is not a star,
// and returns the element's length.
func one(pattern string, c byte) (n int, ok bool) {
	switch {
	case pattern[0] == '?':
		return 1, true
	case pattern[0] == '[':
		return class(pattern, c)
	case pattern[0] == '\\' && len(pattern) >= 2:
		return 2, pattern[1] == c
	}
	return 1, pattern[0] == c
}

// class matches a byte against a class. The pattern begins with its opening bracket.
func class(pattern string, c byte) (n int, ok bool) {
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
