package stdlib

import "strings"

// shortNeedle is the needle length up to which the worst case of strings.Index is acceptable.
const shortNeedle = 256

// indexOf is like strings.Index but takes linear time, matching what the script is charged. In its
// worst case, strings.Index compares most of a long p at every 16th byte of s. indexOf uses the
// two-way algorithm of Crochemore and Perrin, which needs no extra memory.
func indexOf(s, p string) int {
	if len(p) <= shortNeedle || len(p) > len(s) {
		return strings.Index(s, p)
	}
	cut, period := greatestSuffix(p, false)
	if c, q := greatestSuffix(p, true); c > cut {
		cut, period = c, q
	}
	overlap := len(p) - period // prefix that still matches after shifting by the period
	if p[:cut] != p[period:period+cut] {
		period, overlap = max(cut, len(p)-cut)+1, 0
	}
	for at, matched := 0, 0; at+len(p) <= len(s); {
		i := max(cut, matched)
		for i < len(p) && p[i] == s[at+i] {
			i++
		}
		switch {
		case i < len(p):
			at, matched = at+i-cut+1, 0
		case matched >= cut || p[matched:cut] == s[at+matched:at+cut]:
			return at
		default:
			at, matched = at+period, overlap
		}
	}
	return -1
}

// greatestSuffix returns the start and period of the lexicographically greatest suffix of p, under
// reversed byte order if reverse is set.
func greatestSuffix(p string, reverse bool) (start, period int) {
	period = 1
	for other, k := 1, 0; other+k < len(p); {
		switch a, b := p[other+k], p[start+k]; {
		case a == b && k+1 < period:
			k++
		case a == b:
			other, k = other+period, 0
		case (a < b) != reverse:
			other, k = other+k+1, 0
			period = other - start
		default:
			start, other, k, period = other, other+1, 0, 1
		}
	}
	return start, period
}
