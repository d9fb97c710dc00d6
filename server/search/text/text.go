// Package text splits text and tags into terms, folds their case and stems them, as Redis does. It
// knows nothing about indexes or queries.
package text

import (
	"iter"
	"strings"
	"unicode"
	"unicode/utf8"
)

// separators lists the bytes that end a word unless a backslash precedes them. As in Redis, a line
// break is not among them: like every control character, it is dropped from the word.
const separators = " \t,./(){}[]:;~!@#$%^&*-=+|'`\"<>?"

var isSeparator = func() (table [256]bool) {
	for i := range len(separators) {
		table[separators[i]] = true
	}
	return table
}()

// IsSeparator reports whether c ends a word unless it is escaped.
func IsSeparator(c byte) bool { return isSeparator[c] }

// spaces lists the bytes that surround a tag without being part of it.
const spaces = " \t\n\v\f\r"

// A Word is one token of a text.
type Word struct {
	Term       string // without escapes, in lowercase and never empty; it may alias the text
	Start, End int    // the word's bytes in the text
}

// Words returns the words of s in order, including stop words.
func Words(s string) iter.Seq[Word] {
	return func(yield func(Word) bool) {
		for start := 0; start < len(s); {
			end, escaped := start, false
			for ; end < len(s) && (escaped || !isSeparator[s[end]]); end++ {
				escaped = !escaped && s[end] == '\\'
			}
			if term := normalize(s[start:end]); term != "" && !yield(Word{term, start, end}) {
				return
			}
			start = end + 1
		}
	}
}

// normalize removes the escapes and control characters from a word, and folds its case.
func normalize(word string) string {
	if !strings.ContainsFunc(word, func(r rune) bool { return r == '\\' || isControl(r) }) {
		return Fold(word)
	}
	term := make([]byte, 0, len(word))
	escaped := false
	for i := range len(word) {
		c := word[i]
		escaped = !escaped && c == '\\'
		if !escaped && !isControl(rune(c)) {
			term = append(term, c)
		}
	}
	return Fold(string(term))
}

func isControl(r rune) bool { return r < ' ' || r == 0x7f }

// Fold returns s in lowercase. Unlike strings.ToLower, it keeps bytes that are not UTF-8, so
// distinct binary values stay distinct. İ becomes i, and so does i with a combining dot, which is the lowercase of İ
// in Redis and in most programming languages.
func Fold(s string) string { return strings.ReplaceAll(lower(s), "i\u0307", "i") }

func lower(s string) string {
	if utf8.ValidString(s) {
		return strings.ToLower(s)
	}
	folded := make([]byte, 0, len(s))
	for len(s) > 0 {
		r, size := utf8.DecodeRuneInString(s)
		if r == utf8.RuneError {
			folded = append(folded, s[:size]...)
		} else {
			folded = utf8.AppendRune(folded, unicode.ToLower(r))
		}
		s = s[size:]
	}
	return string(folded)
}

// Tags returns the tags in s without surrounding spaces, including empty tags. If separator is 0,
// the only tag is s itself.
func Tags(s string, separator byte) iter.Seq[string] {
	return func(yield func(string) bool) {
		if separator == 0 {
			yield(s)
			return
		}
		for tag := range strings.SplitSeq(s, string([]byte{separator})) {
			if !yield(strings.Trim(tag, spaces)) {
				return
			}
		}
	}
}
