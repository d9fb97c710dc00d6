package stdlib

import "strings"

// scanInteger is the fast path for integers of up to 15 digits. size is 0 for any other input.
func scanInteger(s string) (n float64, size int) {
	i, negative := int64(0), strings.HasPrefix(s, "-")
	if negative {
		size = 1
	}
	begin := size
	for ; size < len(s) && isDigit(s[size]); size++ {
		if size-begin == 15 {
			return 0, 0
		}
		i = i*10 + int64(s[size]-'0')
	}
	if i == 0 || size < len(s) && strings.IndexByte(".eExX", s[size]) >= 0 {
		return 0, 0 // 0 may be -0 or the start of 0x10
	}
	if negative {
		i = -i
	}
	return float64(i), size
}

// scanNumber returns the length of the prefix of s that C's strtod would consume.
func scanNumber(s string) int {
	sign := 0
	if s != "" && (s[0] == '-' || s[0] == '+') {
		sign = 1
	}
	rest := s[sign:]
	switch {
	case hasPrefixFold(rest, "infinity"):
		return sign + len("infinity")
	case hasPrefixFold(rest, "inf"):
		return sign + len("inf")
	case hasPrefixFold(rest, "nan"):
		return sign + len("nan") + scanNaN(rest[len("nan"):])
	case hasPrefixFold(rest, "0x"):
		if n := scanDigits(rest[2:], isHexDigit, 'p'); n > 0 {
			return sign + 2 + n
		}
	}
	if n := scanDigits(rest, isDigit, 'e'); n > 0 {
		return sign + n
	}
	return 0
}

// scanNaN returns the length of the optional parenthesized suffix of "nan".
func scanNaN(s string) int {
	if !strings.HasPrefix(s, "(") {
		return 0
	}
	for i := 1; i < len(s); i++ {
		if s[i] == ')' {
			return i + 1
		}
		if !isAlphanumeric(s[i]) && s[i] != '_' {
			return 0
		}
	}
	return 0
}

// scanDigits returns the length of a mantissa with an optional point and exponent.
func scanDigits(s string, isDigit func(byte) bool, exponent byte) int {
	n, digits, point := 0, 0, false
	for ; n < len(s); n++ {
		if s[n] == '.' && !point {
			point = true
		} else if isDigit(s[n]) {
			digits++
		} else {
			break
		}
	}
	if digits == 0 {
		return 0
	}
	if n < len(s) && s[n]|0x20 == exponent {
		e := n + 1
		if e < len(s) && (s[e] == '-' || s[e] == '+') {
			e++
		}
		for e < len(s) && '0' <= s[e] && s[e] <= '9' {
			e++
			n = e
		}
	}
	return n
}

// hasPrefixFold reports whether s starts with word, ignoring case.
func hasPrefixFold(s, word string) bool {
	return len(s) >= len(word) && strings.EqualFold(s[:len(word)], word)
}

func isDigit(b byte) bool { return '0' <= b && b <= '9' }

func isHexDigit(b byte) bool { return isDigit(b) || 'a' <= b|0x20 && b|0x20 <= 'f' }

func isAlphanumeric(b byte) bool { return isDigit(b) || 'a' <= b|0x20 && b|0x20 <= 'z' }
