package document

import (
	"bytes"
	"errors"
	"fmt"
	"unicode/utf8"
)

// ErrNotUTF8 is the error for text that is not valid UTF-8.
var ErrNotUTF8 = errors.New("text is not UTF-8")

// SyntaxError describes invalid JSON in Redis's words. Stored replies may hold its text.
type SyntaxError struct {
	Problem      string
	Line, Column int
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("%s at line %d column %d", e.Problem, e.Line, e.Column)
}

const (
	eofInValue    = "EOF while parsing a value"
	eofInArray    = "EOF while parsing a list"
	eofInObject   = "EOF while parsing an object"
	eofInString   = "EOF while parsing a string"
	trailingComma = "trailing comma"
)

// Parse decodes JSON text, which it does not retain. The error is ErrNotUTF8 or a *SyntaxError, which is
// meaningless if b has run out.
func Parse(text []byte, b *WorkMeter) (Parsed, error) { return ParseRounded(text, Precision{}, b) }

// ParseRounded is like Parse, but converts the numbers that an array starts with to Floats of the given precision.
func ParseRounded(text []byte, precision Precision, b *WorkMeter) (Parsed, error) {
	if !utf8.Valid(text) {
		return Parsed{}, ErrNotUTF8
	}
	p := parser{builder: newBuilder(len(text), b), text: text, precision: precision}
	if p.spend(10+len(text)/4) && p.value() {
		if p.peek(); p.at == len(text) {
			return p.finish(), nil
		}
		p.reject("trailing characters", "")
	}
	before := text[:p.at]
	return Parsed{}, &SyntaxError{p.problem, 1 + bytes.Count(before, []byte{'\n'}), p.at - 1 - bytes.LastIndexByte(before, '\n')}
}

// parser reads JSON. Its methods return false after they have set problem.
type parser struct {
	builder
	text      []byte
	at        int
	precision Precision
	unescaped []byte // scratch space for a string
	problem   string
}

// fail reports a problem with the text that has been consumed.
func (p *parser) fail(problem string) bool {
	p.problem = problem
	return false
}

func (p *parser) spend(steps int) bool { return p.meter.Spend(steps) || p.fail("out of steps") }

// reject reports a problem with the next byte, or atEOF if there is none.
func (p *parser) reject(problem, atEOF string) bool {
	if p.at == len(p.text) {
		return p.fail(atEOF)
	}
	p.at++
	return p.fail(problem)
}

// next returns the next byte, or 0 at the end.
func (p *parser) next() byte {
	if p.at < len(p.text) {
		return p.text[p.at]
	}
	return 0
}

// peek is next after skipping white space.
func (p *parser) peek() byte {
	for ; p.at < len(p.text); p.at++ {
		if c := p.text[p.at]; c > ' ' || c != ' ' && c != '\n' && c != '\t' && c != '\r' {
			return c
		}
	}
	return 0
}

func (p *parser) value() bool {
	switch c := p.peek(); {
	case c == '"':
		return p.string()
	case c == '-' || isDigit(c):
		return p.number()
	case c == '{':
		return p.object()
	case c == '[':
		return p.array()
	case c == 't':
		return p.word("true", tagTrue)
	case c == 'f':
		return p.word("false", tagFalse)
	case c == 'n':
		return p.word("null", tagNull)
	}
	return p.reject("expected value", eofInValue)
}

func (p *parser) word(word string, tag byte) bool {
	for i := range len(word) {
		if p.next() != word[i] {
			return p.reject("expected ident", eofInValue)
		}
		p.at++
	}
	p.data = append(p.data, tag)
	return true
}

func (p *parser) enter() (m mark, ok bool) {
	p.at++
	m, ok = p.open()
	return m, ok || p.fail("recursion limit exceeded")
}

func (p *parser) array() bool {
	m, ok := p.enter()
	count, rounding := 0, p.precision != Precision{}
	for ; ok && p.peek() != ']'; count++ {
		switch {
		case p.at == len(p.text), count > 0 && p.next() != ',':
			return p.reject("expected `,` or `]`", eofInArray)
		case count > 0:
			if p.at++; p.peek() == ']' {
				return p.reject(trailingComma, "")
			}
		}
		start := len(p.data)
		rounding = rounding && (p.next() == '-' || isDigit(p.next()))
		ok = p.value() && (!rounding || p.roundLast(start))
	}
	if ok {
		p.at++
		p.close(m, tagArray, count)
	}
	return ok
}

func (p *parser) object() bool {
	m, ok := p.enter()
	count := 0
	for ; ok && p.peek() != '}'; count++ {
		switch {
		case p.at == len(p.text), count > 0 && p.next() != ',':
			return p.reject("expected `,` or `}`", eofInObject)
		case count > 0:
			if p.at++; p.peek() == '}' {
				return p.reject(trailingComma, "")
			}
		}
		ok = p.member()
	}
	if ok {
		p.at++
		p.close(m, tagObject, count)
	}
	return ok
}

func (p *parser) member() bool {
	switch {
	case p.next() != '"':
		return p.reject("key must be a string", eofInValue)
	case !p.string():
		return false
	case p.peek() != ':':
		return p.reject("expected `:`", eofInObject)
	}
	p.at++
	return p.value()
}
