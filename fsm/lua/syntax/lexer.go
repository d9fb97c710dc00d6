package syntax

import (
	"fmt"
	"strings"
)

// Token kinds other than symbols and keywords.
const (
	eof         = "<eof>"
	tokenName   = "<name>"
	tokenString = "<string>"
	tokenNumber = "<number>"
)

// token is a symbol, keyword, name or literal.
type token struct {
	kind   string // the symbol or keyword itself, or a constant above
	text   string // a name, a string's value, or a number's source text
	quote  string // opening delimiter of a string
	number float64
}

// near returns the token as shown in errors.
func (t token) near() string {
	switch {
	case t.kind == tokenString:
		return t.quote + t.text + strings.ReplaceAll(t.quote, "[", "]")
	case t.kind == tokenName || t.kind == tokenNumber:
		return t.text
	case len(t.kind) == 1 && t.kind != "\x00" && (t.kind < " " || t.kind == "\x7f"):
		return fmt.Sprintf("char(%d)", t.kind[0])
	}
	return t.kind
}

type lexer struct {
	source string
	at     int
	line   int
	name   string // chunk name
	err    error  // first error; once set, the lexer is at EOF
}

// fail records an error. near is the source text to quote; it is truncated at a NUL, as in C.
func (l *lexer) fail(message, near string) token {
	if near, _, _ = strings.Cut(near, "\x00"); near != "" {
		message += " near '" + near + "'"
	}
	if l.err == nil {
		l.err = fmt.Errorf("%s:%d: %s", Source(l.name, 80), l.line, message)
	}
	l.at = len(l.source)
	return token{kind: eof}
}

// char returns the next byte, or -1 at the end.
func (l *lexer) char() int {
	if l.at == len(l.source) {
		return -1
	}
	return int(l.source[l.at])
}

// accept consumes the next byte if it is in set. A NUL always matches, because Lua uses strchr.
func (l *lexer) accept(set string) bool {
	c := l.char()
	if c < 0 || c > 0 && strings.IndexByte(set, byte(c)) < 0 {
		return false
	}
	l.at++
	return true
}

// newline consumes \n, \r, \r\n or \n\r.
func (l *lexer) newline() {
	c := l.source[l.at]
	l.at++
	l.line++
	if l.at < len(l.source) && isNewline(l.source[l.at]) && l.source[l.at] != c {
		l.at++
	}
}

func isNewline(c byte) bool { return c == '\n' || c == '\r' }
func isDigit(c byte) bool   { return '0' <= c && c <= '9' }
func isLetter(c byte) bool  { return 'a' <= c|0x20 && c|0x20 <= 'z' || c == '_' }

// next reads a token.
func (l *lexer) next() token {
	for l.at < len(l.source) {
		switch c := l.source[l.at]; {
		case isNewline(c):
			l.newline()
		case c == ' ' || '\t' <= c && c <= '\r':
			l.at++
		case isLetter(c):
			return l.word()
		case isDigit(c):
			return l.numeral(l.at)
		case c == '"' || c == '\'':
			return l.quoted()
		case c == '-' && strings.HasPrefix(l.source[l.at:], "--"):
			l.comment()
		case c == '[':
			return l.openBracket()
		default:
			return l.symbol()
		}
	}
	return token{kind: eof}
}

func (l *lexer) word() token {
	from := l.at
	for l.at < len(l.source) && (isLetter(l.source[l.at]) || isDigit(l.source[l.at])) {
		l.at++
	}
	switch w := l.source[from:l.at]; w {
	case "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in",
		"local", "nil", "not", "or", "repeat", "return", "then", "true", "until", "while":
		return token{kind: w}
	default:
		return token{kind: tokenName, text: w}
	}
}

func (l *lexer) symbol() token {
	from := l.at
	l.at++
	switch c := l.source[from]; c {
	case '=', '<', '>', '~':
		if l.char() == '=' {
			l.at++
		}
	case '.':
		if l.accept(".") {
			if l.accept(".") {
				return token{kind: "..."}
			}
			return token{kind: ".."}
		}
		if l.at < len(l.source) && isDigit(l.source[l.at]) {
			return l.numeral(from)
		}
	}
	return token{kind: l.source[from:l.at]}
}

// numeral consumes everything that could belong to a number and then validates it.
func (l *lexer) numeral(from int) token {
	for l.at < len(l.source) && (isDigit(l.source[l.at]) || l.source[l.at] == '.') {
		l.at++
	}
	if l.accept("Ee") {
		l.accept("+-")
	}
	for l.at < len(l.source) && (isDigit(l.source[l.at]) || isLetter(l.source[l.at])) {
		l.at++
	}
	t := token{kind: tokenNumber, text: l.source[from:l.at]}
	var ok bool
	if t.number, ok = ParseNumber(t.text); !ok {
		return l.fail("malformed number", t.text)
	}
	return t
}

// quoted scans a quoted string. A string without escapes aliases the source.
func (l *lexer) quoted() token {
	quote := l.source[l.at : l.at+1]
	stops := quote + "\\\n\r"
	l.at++
	var value []byte
	for {
		n := strings.IndexAny(l.source[l.at:], stops)
		if n < 0 {
			return l.fail("unfinished string", eof)
		}
		part := l.source[l.at : l.at+n]
		l.at += n
		switch l.source[l.at] {
		case quote[0]:
			l.at++
			if value != nil {
				part = string(append(value, part...))
			}
			return token{kind: tokenString, text: part, quote: quote}
		case '\\':
			value = append(value, part...)
			l.at++
			if value = l.escape(value, quote); value == nil {
				return token{kind: eof}
			}
		default:
			return l.fail("unfinished string", quote+string(value)+part)
		}
	}
}

// escape decodes the sequence after a backslash and appends it to value. It returns nil on error.
func (l *lexer) escape(value []byte, quote string) []byte {
	if l.at == len(l.source) {
		return append(value, 0) // the caller reports the EOF
	}
	c := l.source[l.at]
	if isNewline(c) {
		l.newline()
		return append(value, '\n')
	}
	if !isDigit(c) {
		l.at++
		if i := strings.IndexByte("abfnrtv", c); i >= 0 {
			c = "\a\b\f\n\r\t\v"[i]
		}
		return append(value, c)
	}
	code := 0
	for from := l.at; l.at < len(l.source) && l.at < from+3 && isDigit(l.source[l.at]); l.at++ {
		code = 10*code + int(l.source[l.at]-'0')
	}
	if code > 255 {
		l.fail("escape sequence too large", quote+string(value))
		return nil
	}
	return append(value, byte(code))
}

// openBracket scans a long string or a single "[".
func (l *lexer) openBracket() token {
	from := l.at
	if quote := l.longQuote(); quote != "" {
		value, ok := l.long(quote)
		if !ok {
			return l.fail("unfinished long string", eof)
		}
		return token{kind: tokenString, text: value, quote: quote}
	}
	if l.at == from+1 {
		return token{kind: "["}
	}
	return l.fail("invalid long string delimiter", l.source[from:l.at])
}

// longQuote consumes and returns an opening long bracket such as [[ or [=[. Otherwise it consumes
// the partial match and returns "".
func (l *lexer) longQuote() string {
	from := l.at
	for l.at++; l.char() == '='; {
		l.at++
	}
	if l.char() != '[' {
		return ""
	}
	l.at++
	return l.source[from:l.at]
}

// long scans to the end of a long string or comment. It normalizes line endings to \n and drops a
// leading newline.
func (l *lexer) long(quote string) (value string, ok bool) {
	n := strings.Index(l.source[l.at:], strings.ReplaceAll(quote, "[", "]"))
	if n < 0 {
		l.skipLines(len(l.source))
		return "", false
	}
	end := l.at + n
	if l.at < end && isNewline(l.source[l.at]) {
		l.newline()
	}
	value = l.skipLines(end)
	l.at = end + len(quote)
	return value, true
}

// skipLines advances to end, counting lines, and returns the text with normalized line endings.
func (l *lexer) skipLines(end int) string {
	from := l.at
	if strings.IndexByte(l.source[from:end], '\r') < 0 {
		l.line += strings.Count(l.source[from:end], "\n")
		l.at = end
		return l.source[from:end]
	}
	value := make([]byte, 0, end-from)
	for l.at < end {
		if c := l.source[l.at]; !isNewline(c) {
			value = append(value, c)
			l.at++
			continue
		}
		value = append(value, '\n')
		l.newline()
	}
	return string(value)
}

func (l *lexer) comment() {
	l.at += 2
	if l.char() == '[' {
		if quote := l.longQuote(); quote != "" {
			if _, ok := l.long(quote); !ok {
				l.fail("unfinished long comment", eof)
			}
			return
		}
	}
	if n := strings.IndexAny(l.source[l.at:], "\n\r"); n >= 0 {
		l.at += n
		return
	}
	l.at = len(l.source)
}
