package jsonpath

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/document"
)

// The Extended dialect replaces the conditions of a filter, and allows a sum as the whole path:
//
//	relation = "!"* sum [operator sum]
//	sum      = product (("+" | "-") product)*
//	product  = factor (("*" | "/" | "%") factor)*
//	factor   = ["+" | "-"] ("(" filter ")" | term "~" | term ("." name "(" sums ")")*)
//	term     = path | literal | name "(" terms ")"
//
// A filter in parentheses can be an operand only if it is just a sum.

func parseQuery(text []byte, legacy bool) (*Path, error) {
	if legacy {
		text = fromLegacy(text)
	}
	p := parser{text: text, extended: true}
	e := p.scalar(p.sum())
	if p.peek(); p.at < len(text) {
		p.fail(wantSegment)
	}
	path := &Path{segments: e.path, legacy: legacy, unusual: true, extended: true}
	switch {
	case e.member != nil && len(e.calls) == 1 && e.origin == '$':
		path.segments, path.projection = e.member, &e
	case e.origin != '$' || len(e.calls) > 0 || len(e.path) == 0: // only IsRoot may spell the root of an edit
		path.projection, path.computed = &e, true
	}
	return path, p.err
}

func (p *parser) relation() (c condition) {
	for p.accept("!") {
		c.negated = !c.negated
	}
	left := p.sum()
	if c.group = left.group; c.group != nil {
		return c
	}
	c.sides = &[2]expression{left}
	if c.operator = p.operator(); c.operator != exists {
		c.sides[1] = p.scalar(p.sum())
	}
	return c
}

// operator reads a comparison or word operator, or returns exists.
func (p *parser) operator() operator {
	p.peek()
	for op, start := atLeast, p.at; op <= empty; op++ {
		if p.accept(operators[op]) && (op <= matches || len(p.span(isWordByte)) == 0) {
			return op
		}
		p.at = start
	}
	return exists
}

func isWordByte(c byte) bool { return isLetter(c) || isDigit(c) || c == '_' }

func isLetter(c byte) bool { return (c|0x20)-'a' < 26 }

// atOperator reports whether the word after '@' or '$' is an operator rather than a name or wildcard.
func (p parser) atOperator() bool {
	if !p.extended {
		return false
	}
	if spaced := p.text[p.at-1] == ' '; spaced && slices.Contains([]byte("+-*/%"), p.text[p.at]) {
		return true
	}
	return p.operator() != exists
}

// atCall reports whether a name and an opening parenthesis come next.
func (p parser) atCall() bool {
	return isLetter(p.peek()) && len(p.span(isWordByte)) > 0 && p.peek() == '('
}

// atMethod reports whether a dot and a call come next.
func (p parser) atMethod() bool { return p.extended && p.accept(".") && p.atCall() }

// scalar fails if e is a filter, which has no value.
func (p *parser) scalar(e expression) expression {
	if e.group != nil {
		p.fail(wantOperand)
	}
	return e
}

func (p *parser) sum() expression { return p.chain("+-", p.product) }

func (p *parser) product() expression { return p.chain("*/%", p.factor) }

// chain reads operands that are joined by any of the given arithmetic operators.
func (p *parser) chain(symbols string, operand func() expression) expression {
	e := operand()
	for symbol := p.peek(); slices.Contains([]byte(symbols), symbol); symbol = p.peek() {
		p.at++
		e = p.scalar(e).then(arithmetic(symbol), p.scalar(operand()))
	}
	return e
}

func (p *parser) factor() expression {
	switch {
	case p.accept("-"):
		return p.scalar(p.primary()).then(negate)
	case p.accept("+"):
		return p.scalar(p.primary()).then(affirm)
	}
	return p.primary()
}

func (p *parser) primary() expression {
	if p.accept("(") {
		f := p.filter()
		if !p.accept(")") {
			p.fail(wantOperator)
		}
		if c := f[0][0]; len(f) == 1 && len(f[0]) == 1 && c.sides != nil && c.operator == exists && !c.negated {
			return c.sides[0]
		}
		return expression{group: f}
	}
	e := p.term()
	if e.member == nil && p.accept("~") {
		return e.then(keys)
	}
	for p.atMethod() {
		p.accept(".")
		name, args := p.call(p.sum)
		e = e.then(functionNamed(name, 1+len(args)), args...)
	}
	return e
}

func (p *parser) term() (e expression) {
	switch c := p.peek(); {
	case p.accept("@"), p.accept("$"):
		start := p.at
		e.origin, e.path = c, p.segments()
		return e.withTilde(p.text[start:p.at])
	case p.atCall():
		name, args := p.call(p.term)
		if len(args) == 0 {
			return expression{operand: operand{literal: document.NewNull()}}.then(unknown)
		}
		return args[0].then(functionNamed(name, len(args)), args[1:]...)
	}
	e.literal = p.literal()
	return e
}

// withTilde turns a '~' at the end of an unquoted name into the operator. text is the spelling of e's path.
func (e expression) withTilde(text []byte) expression {
	for len(text) > 0 && text[len(text)-1] == ' ' {
		text = text[:len(text)-1]
	}
	if len(text) == 0 || text[len(text)-1] != '~' || len(e.path) == 0 {
		return e
	}
	last := len(e.path) - 1
	switch name := e.path[last].name; {
	case len(text) == 1:
		e.member, e.path = e.path, nil
	case len(name) > 1:
		e.member, e.path = e.path, append(e.path[:last:last], segment{kind: oneName, name: name[:len(name)-1]})
	default:
		return e
	}
	if len(text) == 1 && e.origin == '$' { // in the Basic dialect, this is a legacy path for another name
		e.member = nil
	}
	return e.then(keys)
}

// call reads a name and its arguments.
func (p *parser) call(argument func() expression) (name string, args []expression) {
	p.peek()
	name = string(p.span(isWordByte))
	p.accept("(")
	p.list(")", func() { args = append(args, p.scalar(argument())) })
	return name, args
}

// list reads items that are separated by commas, and the closing token.
func (p *parser) list(closing string, item func()) {
	if p.enter(); !p.accept(closing) {
		for more := true; more; more = p.accept(",") {
			item()
		}
		if !p.accept(closing) {
			p.fail("'" + closing + "'")
		}
	}
	p.nesting--
}

func (p *parser) literal() document.Value {
	switch c := p.peek(); {
	case p.accept("["):
		var elements []document.Value
		p.list("]", func() { elements = append(elements, p.literal()) })
		return arrayOf(elements)
	case p.accept("{"):
		object := document.NewObject()
		p.list("}", func() {
			name := p.string()
			if !p.accept(":") {
				p.fail("':'")
			}
			object = object.With(name, p.literal())
		})
		return object
	case c == '@' || c == '$':
		p.fail(wantOperand)
	default:
		if o := p.operand(wantOperand); p.err == nil {
			return o.literal
		}
	}
	return document.NewNull()
}

func arrayOf(elements []document.Value) document.Value {
	if len(elements) == 0 {
		return document.NewArray()
	}
	return document.NewArray().Splice(0, 0, elements...)
}
