package jsonpath

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/raftkv/raftkv/fsm/document"
)

// ErrTooComplex is the error for a path that exceeds MaxLen or MaxNesting.
var ErrTooComplex = errors.New("path is too long or too deeply nested")

// SyntaxError describes an invalid path in the form that Redis uses. Stored replies may hold its text.
type SyntaxError struct {
	Position int // a legacy path counts as if it began with "$."
	Expected string
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("Error occurred at position %[1]d, Error at position %[1]d: expected one of the following: %[2]s", e.Position, e.Expected)
}

// What the parser can expect, in Redis's words.
const (
	wantSegment  = "EOI, '..'"
	wantName     = "<string>, '*'"
	wantSelector = "'<string>[,<string>,...]', '<number>', ['start:end:steps'], '*'"
	wantString   = "<string>"
	wantNumber   = "'<number>'"
	wantFilter   = "single_filter"
	wantOperand  = "decimal, from_current, from_root, boolean_true, boolean_false, null"
	wantOperator = "ge, gt, le, lt, eq, ne, re, and, or"
	wantBracket  = "']'"
)

// parser reads a path, with optional spaces between its tokens. After an error it finds no more tokens.
type parser struct {
	text    []byte
	at      int
	nesting int
	// extended selects the Extended dialect; see parse_expression.go.
	extended bool
	err      error
}

func parse(text []byte) ([]segment, error) {
	if !utf8.Valid(text) {
		return nil, document.ErrNotUTF8
	}
	p := parser{text: text, at: len("$")}
	segments := p.segments()
	if p.peek(); p.at < len(text) {
		p.fail(wantSegment)
	}
	return segments, p.err
}

func (p *parser) fail(expected string) { p.stop(&SyntaxError{p.at, expected}) }

func (p *parser) stop(err error) {
	if p.err == nil {
		p.err, p.at = err, len(p.text)
	}
}

// peek returns the first byte of the next token, or 0 at the end.
func (p *parser) peek() byte {
	for ; p.at < len(p.text); p.at++ {
		if p.text[p.at] != ' ' {
			return p.text[p.at]
		}
	}
	return 0
}

// accept consumes token if it comes next.
func (p *parser) accept(token string) bool {
	if p.peek() != token[0] || !bytes.HasPrefix(p.text[p.at:], []byte(token)) {
		return false
	}
	p.at += len(token)
	return true
}

// span consumes the bytes that pass test.
func (p *parser) span(test func(byte) bool) []byte {
	start := p.at
	for p.at < len(p.text) && test(p.text[p.at]) {
		p.at++
	}
	return p.text[start:p.at]
}

func isDigit(c byte) bool { return c-'0' <= 9 }

func isNameByte(c byte) bool {
	return (c|0x20)-'a' < 26 || isDigit(c) || strings.IndexByte("-_`~+#%$^/:", c) >= 0
}

// segments reads what follows '$' or '@'. The first name needs no dot.
func (p *parser) segments() (list []segment) {
	if p.nesting == 0 {
		list = make([]segment, 0, 4)
	}
	if c := p.peek(); (c == '*' || isNameByte(c)) && !p.atOperator() {
		list = append(list, p.selector())
	}
	for {
		switch {
		case p.atMethod():
			return list
		case p.accept(".."):
			list = append(list, segment{kind: descendants}, p.selector())
		case p.accept("."), p.peek() == '[':
			list = append(list, p.selector())
		default:
			return list
		}
	}
}

func (p *parser) selector() segment {
	switch {
	case p.accept("*"):
		return segment{kind: wildcard}
	case p.accept("["):
		s := p.bracketed()
		if !p.accept("]") {
			p.fail(wantBracket)
		}
		return s
	case !isNameByte(p.peek()):
		p.fail(wantName)
	}
	return segment{kind: oneName, name: p.span(isNameByte)}
}

func (p *parser) bracketed() segment {
	switch c := p.peek(); {
	case p.accept("*"):
		return segment{kind: wildcard}
	case p.accept("?"):
		return segment{kind: filtered, filter: p.filter()}
	case p.accept(":"):
		return p.slice(0)
	case c == '"' || c == '\'':
		return p.union(segment{kind: oneName, name: p.string()})
	case c == '-' || isDigit(c):
		index := p.index()
		if p.accept(":") {
			return p.slice(index)
		}
		return p.union(segment{kind: oneIndex, index: index})
	}
	p.fail(wantSelector)
	return segment{}
}

// union reads the names or indexes that follow first.
func (p *parser) union(first segment) segment {
	if p.peek() != ',' {
		return first
	}
	list := []segment{first}
	for p.accept(",") {
		if first.kind == oneName {
			list = append(list, segment{kind: oneName, name: p.string()})
		} else {
			list = append(list, segment{kind: oneIndex, index: p.index()})
		}
	}
	return segment{kind: union, union: list}
}

// slice reads what follows the first colon.
func (p *parser) slice(start int) segment {
	s := &slice{start: start, end: math.MaxInt, step: 1}
	if c := p.peek(); c == '-' || isDigit(c) {
		s.end = p.index()
	}
	if p.accept(":") && isDigit(p.peek()) && p.peek() != '0' {
		s.step = p.index()
	}
	return segment{kind: sliced, slice: s}
}

// integer reads an integer without leading zeros.
func (p *parser) integer() []byte {
	c := p.peek()
	start := p.at
	if c == '-' {
		p.at++
	}
	switch digits := p.span(isDigit); {
	case len(digits) == 0:
		p.at = start
		p.fail(wantNumber)
	case digits[0] == '0':
		p.at -= len(digits) - 1
	}
	return p.text[start:p.at]
}

func (p *parser) index() int {
	n, _ := strconv.Atoi(string(p.integer())) // saturates
	return n
}

// string reads a quoted string, in which a backslash can escape only itself and the quote.
func (p *parser) string() (text []byte) {
	quote := p.peek()
	if quote != '"' && quote != '\'' {
		p.fail(wantString)
		return nil
	}
	for p.at++; ; p.at += 2 {
		text = append(text, p.span(func(c byte) bool { return c != quote && c != '\\' })...)
		switch rest := p.text[p.at:]; {
		case len(rest) > 0 && rest[0] == quote:
			p.at++
			return text
		case len(rest) < 2 || rest[1] != quote && rest[1] != '\\':
			p.fail(wantString)
			return nil
		default:
			text = append(text, rest[1])
		}
	}
}

// enter counts a level of nesting, which the caller must subtract again.
func (p *parser) enter() {
	if p.nesting++; p.nesting > MaxNesting {
		p.stop(ErrTooComplex)
	}
}

func (p *parser) filter() (f filter) {
	p.enter()
	for more := true; more; more = p.accept("||") {
		all := []condition{p.condition()}
		for p.accept("&&") {
			all = append(all, p.condition())
		}
		f = append(f, all)
	}
	if c := p.peek(); c != ')' && c != ']' {
		p.fail(wantOperator)
	}
	p.nesting--
	return f
}

func (p *parser) condition() (c condition) {
	if p.extended {
		return p.relation()
	}
	if p.accept("(") {
		if c.group = p.filter(); !p.accept(")") {
			p.fail(wantOperator)
		}
		return c
	}
	c.left = p.operand(wantFilter)
	for op := atLeast; op <= matches; op++ {
		if p.accept(operators[op]) {
			c.operator, c.right = op, p.operand(wantOperand)
			break
		}
	}
	return c
}

func (p *parser) operand(expected string) (o operand) {
	switch c := p.peek(); {
	case p.accept("@"), p.accept("$"):
		o.origin, o.path = c, p.segments()
	case c == '"' || c == '\'':
		o.literal = document.NewString(p.string())
	case c == '-' || isDigit(c):
		o.literal = p.number()
	case p.accept("true"), p.accept("false"):
		o.literal = document.NewBool(c == 't')
	case p.accept("null"):
		o.literal = document.NewNull()
	default:
		p.fail(expected)
	}
	return o
}

// number reads an integer with an optional fraction, but no exponent.
func (p *parser) number() document.Value {
	start := p.at
	p.integer()
	if rest := p.text[p.at:]; len(rest) > 1 && rest[0] == '.' && isDigit(rest[1]) {
		p.at++
		p.span(isDigit)
	}
	text := string(p.text[start:p.at])
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return document.NewInt(n)
	}
	f, _ := strconv.ParseFloat(text, 64)
	return document.NewFloat(max(-math.MaxFloat64, min(f, math.MaxFloat64)))
}
