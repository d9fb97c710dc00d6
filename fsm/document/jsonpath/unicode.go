package jsonpath

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/rangetable"
)

// Package regexp takes classes such as \p{L}, and the cases of letters, from the Unicode tables of the Go release that built
// the node. A filter must select the same values on every replica, so characters that Unicode 15 lacks stay in no class and
// have no case. To hide them from the tables, both the text and the expression shift them from planes 0 to 3 into planes 4
// to 7, which are empty. This cannot hide a change to an older character; Unicode 17 made about ten, all to rare letters.
const planeShift = 0x40000

var unicode15 = rangetable.Assigned("15.0.0")

// usesTables reports whether expr may have a Unicode class, or may ignore case.
func usesTables(expr []byte) bool {
	return bytes.Contains(expr, []byte(`\p`)) || bytes.Contains(expr, []byte(`\P`)) || setsFlags(expr)
}

func setsFlags(expr []byte) bool {
	return bytes.Count(expr, []byte("(?")) > bytes.Count(expr, []byte("(?:"))
}

// namesNonASCII reports whether expr may name a character outside ASCII.
func namesNonASCII(expr []byte) bool {
	return bytes.Contains(expr, []byte(`\x{`)) || utf8.RuneCount(expr) < len(expr)
}

func isShifted(r rune) bool {
	return r > unicode.MaxLatin1 && r < planeShift && !unicode.Is(unicode15, r)
}

func shift(r rune) rune {
	if isShifted(r) {
		return r + planeShift
	}
	return r
}

// shiftedText reads a text with its characters shifted.
type shiftedText struct{ *bytes.Reader }

func (t shiftedText) ReadRune() (r rune, size int, err error) {
	r, size, err = t.Reader.ReadRune()
	return shift(r), size, err
}

// The parts of RE2's syntax that say which characters an expression names.
const (
	characterSyntax = `\\x\{\w+\}|\\x..|\\[0-7]{1,3}|\\.|.`
	namedSyntax     = `\\[pP](?:\{[^}]*\}|.)|\\[dswDSW]|\[:\^?[a-z]+:\]`
)

var (
	token     = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\[\^?\]?(?:\[:\^?[a-z]+:\]|\\.|[^\]])*\]|` + characterSyntax)
	classItem = regexp.MustCompile(`(?s)` + namedSyntax + `|(` + characterSyntax + `)(?:-(` + characterSyntax + `))?`)
)

// shiftExpression rewrites a valid expression so that it matches shifted text.
func shiftExpression(expr string) string {
	return token.ReplaceAllStringFunc(expr, func(t string) string {
		switch {
		case strings.HasPrefix(t, `\Q`):
			return strings.Map(shift, t)
		case strings.HasPrefix(t, "["):
			items := strings.TrimPrefix(t[1:], "^")
			return t[:len(t)-len(items)] + classItem.ReplaceAllStringFunc(items[:len(items)-1], shiftClassItem) + "]"
		}
		return shiftCharacter(t)
	})
}

func shiftCharacter(t string) string {
	if r := decode(t); isShifted(r) {
		return string(shift(r))
	}
	return t
}

// shiftClassItem rewrites a named class, a character or a range between brackets.
func shiftClassItem(item string) string {
	ends := classItem.FindStringSubmatch(item)
	if ends[2] == "" {
		return shiftCharacter(item)
	}
	low, high := decode(ends[1]), decode(ends[2])
	if high <= unicode.MaxLatin1 || low >= planeShift {
		return item
	}
	between := func(low, high rune) string { return string(low) + "-" + string(high) }
	shifted := between(low+planeShift, min(high, planeShift-1)+planeShift)
	if high < planeShift {
		return item + shifted
	}
	return ends[1] + "-" + string(rune(planeShift-1)) + shifted + between(2*planeShift, max(high, 2*planeShift))
}

// decode returns the character that t names. For an escape other than \x{...}, it returns the backslash, which is enough
// here because no character that such an escape can name is shifted.
func decode(t string) rune {
	if hex, ok := strings.CutPrefix(t, `\x{`); ok {
		n, _ := strconv.ParseInt(strings.TrimSuffix(hex, "}"), 16, 32)
		return rune(n)
	}
	r, _ := utf8.DecodeRuneInString(t)
	return r
}
