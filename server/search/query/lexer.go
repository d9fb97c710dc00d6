package query

import "strings"

// tokenKind is the type of a token. Punctuation is its own byte.
type tokenKind byte

const (
	tokEnd tokenKind = iota
	tokWord
	tokNumber
	tokQuoted   // "text" or 'text'
	tokPrefix   // text*
	tokSuffix   // *text
	tokInfix    // *text*
	tokWildcard // w'text'
	tokField    // @name
	tokParam    // $name
	tokArrow    // =>
	tokCompare  // == != < <= > >=
)

// A token is one lexical element of a query.
type token struct {
	kind   tokenKind
	text   string // without sigils, quotes and stars, but with escapes
	param  bool   // the text of a pattern names a parameter
	offset int
	// near is the text that a syntax error quotes. As in Redis, punctuation and the end of the query
	// have the text of the token before them.
	near string
}

// A lexer splits a query into tokens. It skips the punctuation that has no meaning.
type lexer struct {
	source string
	legacy bool // dialect 1
	pos    int
	last   token
	// unclosed records the quotes that do not occur again, so that the search for them is not repeated.
	unclosed [256]bool
}

const (
	punctuation = "|(){}[]:;-~*%\""
	spaces      = " \t\n\v\f\r"
)

// next returns the next token, or a tokEnd.
func (l *lexer) next() token {
	for ; l.pos < len(l.source); l.pos++ {
		t, n := l.scan(l.source[l.pos:])
		if n == 0 {
			continue
		}
		t.offset, t.near = l.pos, t.text
		switch {
		case t.kind == tokArrow:
			t.near = l.source[l.pos+1 : min(l.pos+3, len(l.source))]
		case t.kind > tokCompare:
			t.near = l.last.near
		}
		l.pos += n
		l.last = t
		return t
	}
	return token{offset: l.last.offset, near: l.last.near}
}

// scan returns the token at the start of s and its length, which is 0 if there is none.
func (l *lexer) scan(s string) (token, int) {
	if strings.HasPrefix(s, "=>") {
		return token{kind: tokArrow}, 2
	}
	if n := l.comparison(s); n > 0 {
		return token{kind: tokCompare, text: s[:n]}, n
	}
	if s[0] == '@' {
		if n := wordLen(s[1:]); n > 0 {
			return token{kind: tokField, text: s[1 : 1+n]}, 1 + n
		}
	}
	if s[0] == 'w' {
		if n := l.quotedLen(s[1:]); n > 2 {
			name, param := strings.CutPrefix(s[2:n], "$")
			return token{kind: tokWildcard, text: name, param: param}, 1 + n
		}
	}
	if t, n := l.operandOrPattern(s); n > 0 {
		return t, n
	}
	if strings.IndexByte(punctuation, s[0]) >= 0 {
		return token{kind: tokenKind(s[0])}, 1
	}
	return token{}, 0
}

// operandOrPattern scans an operand with the stars around it.
func (l *lexer) operandOrPattern(s string) (token, int) {
	rest, leading := strings.CutPrefix(s, "*")
	t, n := l.operand(rest)
	param := t.kind == tokParam
	if n == 0 || leading && param && l.legacy {
		return token{}, 0
	}
	trailing := strings.HasPrefix(rest[n:], "*") && !(param && l.legacy)
	switch {
	case leading && trailing:
		return token{kind: tokInfix, text: t.text, param: param}, n + 2
	case leading:
		return token{kind: tokSuffix, text: t.text, param: param}, n + 1
	case trailing:
		return token{kind: tokPrefix, text: t.text, param: param}, n + 1
	}
	return t, n
}

// operand scans a word, number, parameter or quoted string.
func (l *lexer) operand(s string) (token, int) {
	if name, ok := strings.CutPrefix(s, "$"); ok {
		if n := wordLen(name); n > 0 {
			return token{kind: tokParam, text: name[:n]}, 1 + n
		}
	}
	if n := l.quotedLen(s); n == 2 {
		return token{kind: tokWord}, n
	} else if n > 0 {
		return token{kind: tokQuoted, text: s[1 : n-1]}, n
	}
	word, number := wordLen(s), l.numberLen(s)
	if number > 0 && number >= word {
		return token{kind: tokNumber, text: s[:number]}, number
	}
	return token{kind: tokWord, text: s[:word]}, word
}

// comparison returns the length of the comparison operator at the start of s. It is an operator only
// between a field and a number, with nothing but spaces in between.
func (l *lexer) comparison(s string) int {
	if l.legacy || l.last.kind != tokField || strings.IndexByte("=!<>", s[0]) < 0 {
		return 0
	}
	if gap := l.source[l.last.offset+len("@")+len(l.last.text) : l.pos]; strings.TrimLeft(gap, spaces) != "" {
		return 0
	}
	for _, op := range [...]string{"==", "!=", "<=", ">=", "<", ">"} {
		if rest, ok := strings.CutPrefix(s, op); ok {
			rest = strings.TrimLeft(rest, spaces)
			if l.numberLen(rest) > 0 || strings.HasPrefix(rest[signLen(rest, "+-"):], "$") {
				return len(op)
			}
		}
	}
	return 0
}

// quotedLen returns the length of the quoted string at the start of s, with its quotes.
func (l *lexer) quotedLen(s string) int {
	if l.legacy || s == "" || s[0] != '"' && s[0] != '\'' || l.unclosed[s[0]] {
		return 0
	}
	for i := 1; i < len(s); i++ {
		switch s[i] {
		case s[0]:
			return i + 1
		case '\\':
			i++
		}
	}
	l.unclosed[s[0]] = true
	return 0
}

// numberLen returns the length of the number at the start of s.
func (l *lexer) numberLen(s string) int {
	n := signLen(s, "+-")
	if rest := s[n:]; len(rest) >= 3 && strings.EqualFold(rest[:3], "inf") && wordLen(rest) == 3 {
		return n + 3
	}
	signs := "+-"
	if l.legacy {
		signs = "-"
	}
	n = signLen(s, signs)
	whole, fraction := digitsLen(s[n:]), 0
	n += whole
	if strings.HasPrefix(s[n:], ".") {
		fraction = digitsLen(s[n+1:])
		if !l.legacy || fraction > 0 {
			n += 1 + fraction
		}
	}
	if whole == 0 && (l.legacy || fraction == 0) {
		return 0
	}
	if e := signLen(s[n:], "eE"); e > 0 {
		e += signLen(s[n+e:], signs)
		if digits := digitsLen(s[n+e:]); digits > 0 {
			n += e + digits
		}
	}
	return n
}

// signLen returns 1 if s starts with one of signs, and 0 otherwise.
func signLen(s, signs string) int {
	if s != "" && strings.IndexByte(signs, s[0]) >= 0 {
		return 1
	}
	return 0
}

func digitsLen(s string) int {
	n := 0
	for n < len(s) && '0' <= s[n] && s[n] <= '9' {
		n++
	}
	return n
}

// wordLen returns the length of the word at the start of s.
func wordLen(s string) int {
	n := 0
	for n < len(s) {
		switch c := s[n]; {
		case c == '\\' && n+1 < len(s) && escapable(s[n+1]):
			n += 2
		case c == '_' || c > ' ' && c != 0x7f && !escapable(c):
			n++
		default:
			return n
		}
	}
	return n
}

// escapable reports whether c is ASCII punctuation or space.
func escapable(c byte) bool {
	alphanumeric := '0' <= c && c <= '9' || 'a' <= c|0x20 && c|0x20 <= 'z'
	return ' ' <= c && c < 0x7f && !alphanumeric || '\t' <= c && c <= '\r'
}

// unescape removes the backslashes that precede punctuation or spaces.
func unescape(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	plain := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		if s[i] == '\\' && i+1 < len(s) && escapable(s[i+1]) {
			i++
		}
		plain = append(plain, s[i])
	}
	return string(plain)
}
