package query

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
)

// A parser builds a tree by recursive descent. A nil node stands for stop words, which operators
// drop. After the first error the parser sees only the end of the query, so callers need not check.
type parser struct {
	segmented bool // see text.Split
	areaBytes int  // see maxAreaBytes

	lex   lexer
	tok   token // the next token
	def   *schema.Definition
	opts  *Options
	texts []*schema.Field // the text fields
	err   error

	inText      bool // in the operand of a text field, where dialect 2 allows no other field
	depth       int
	clauses     int
	substituted int
}

func newParser(source string, def *schema.Definition, opts *Options) *parser {
	p := &parser{lex: lexer{source: source, legacy: opts.Dialect < 2}, def: def, opts: opts, texts: textFields(def)}
	p.tok = p.lex.next()
	return p
}

// A scope is a place in which an expression appears. It determines where the expression ends.
type scope uint8

const (
	inQuery scope = iota
	inParentheses
	afterAnd
	afterOr
	afterMinus
	afterTilde
	afterField
)

// query parses the whole text.
func (p *parser) query() *Node {
	var root *Node
	star := p.star()
	if star {
		root = p.node(Everything)
	} else if p.tok.kind != tokEnd {
		root = p.expression(inQuery)
	}
	if p.tok.kind == tokArrow && !p.lex.legacy {
		if star {
			root = nil
		}
		root = p.nearest(root)
	}
	p.expect(tokEnd)
	if root == nil {
		return p.node(Nothing)
	}
	return root
}

// star consumes the query "*", which dialect 2 also allows in parentheses.
func (p *parser) star() bool {
	lex, tok := p.lex, p.tok
	open := 0
	for !p.lex.legacy && p.accept('(') {
		open++
	}
	if !p.accept('*') {
		p.lex, p.tok = lex, tok
		return false
	}
	for range open {
		p.expect(')')
	}
	return true
}

// expression parses an operand and the operators that continue it in scope s.
func (p *parser) expression(s scope) *Node {
	p.depth++
	defer func() { p.depth-- }()
	if p.depth > MaxDepth && p.lex.legacy {
		p.failAt(p.tok, "Syntax error")
		return nil
	} else if p.depth > MaxDepth {
		p.failf("Parser stack overflow. Try moving nested parentheses more to the left")
		return nil
	}
	n := p.operand()
	for p.continues(s) {
		switch {
		case p.tok.kind == tokArrow && s == inQuery && p.peek().kind == '[':
			return n
		case p.accept(tokArrow):
			p.attributes(n)
		case p.accept('|'):
			n = p.join(Union, n, p.expression(afterOr))
		default:
			n = p.join(Intersect, n, p.expression(afterAnd))
		}
	}
	return n
}

// continues reports whether the next token belongs to the expression that is being parsed in scope s.
func (p *parser) continues(s scope) bool {
	k := p.tok.kind
	switch k {
	case tokEnd, ')':
		return false
	case tokArrow:
		return s != afterField || p.lex.legacy
	}
	if p.lex.legacy {
		return continuesLegacy(s, k)
	}
	switch s {
	case afterAnd:
		return false
	case afterOr:
		return k != '|'
	case afterMinus, afterTilde, afterField:
		// Redis's grammar extends these operands over a following pattern, number or parameter:
		// "@name:john sm*" looks for both words in name, unlike "@name:john smith".
		return slices.Contains([]tokenKind{tokNumber, tokPrefix, tokSuffix, tokInfix, tokWildcard, tokParam, '%'}, k)
	}
	return true
}

// continuesLegacy is continues for dialect 1, where a union binds more tightly than an intersection
// or a field, and a negation extends over most of what follows it.
func continuesLegacy(s scope, k tokenKind) bool {
	switch s {
	case afterOr:
		return false
	case afterAnd, afterField:
		return k == '|'
	case afterMinus:
		return k != '-' && k != '~' && k != '"'
	case afterTilde:
		return k != '~'
	}
	return true
}

func (p *parser) operand() *Node {
	switch {
	case p.accept('('):
		n := p.expression(inParentheses)
		p.expect(')')
		return n
	case p.accept('-'):
		return p.wrap(Not, p.expression(afterMinus))
	case p.accept('~'):
		return p.wrap(Optional, p.expression(afterTilde))
	case p.tok.kind == tokField && !p.inText:
		return p.fieldClause()
	case p.isKeyword("ismissing") && !p.lex.legacy && !p.inText && p.peek().kind == '(':
		return p.missing()
	}
	return p.textClause()
}

// join combines two operands into an Intersect or Union, reusing an operand of that kind.
func (p *parser) join(kind Kind, left, right *Node) *Node {
	extensible := func(n *Node) bool {
		return n.Kind == kind && !n.Exact && n.Fields.All() && n.attrs == nil && n.Weight == 1
	}
	switch {
	case left == nil:
		return right
	case right == nil:
		return left
	case extensible(left):
		left.Children = append(left.Children, right)
		return left
	case p.lex.legacy || !extensible(right):
		return p.node(kind, left, right)
	}
	right.Children = append(right.Children, left) // the order affects some scores; see also setProximity
	return right
}

func (p *parser) wrap(kind Kind, child *Node) *Node {
	if child == nil {
		return nil
	}
	return p.node(kind, child)
}

func (p *parser) node(kind Kind, children ...*Node) *Node {
	p.count()
	return &Node{Kind: kind, Children: children, Weight: 1, Slop: NoSlop, serial: p.clauses}
}

// count adds one to the size of the query.
func (p *parser) count() {
	if p.clauses++; p.clauses > MaxClauses {
		p.failf("Query is too complex: the limit is %d clauses", MaxClauses)
	}
	p.reserve(nodeBytes)
}

// nodeBytes is the memory of a Node, with its place in its parent.
const nodeBytes = 256

func (p *parser) reserve(bytes int) {
	if !p.opts.Memory.Reserve(bytes) {
		p.failf("%s", resp.ErrWorkingMemory)
	}
}

// param returns the value of a parameter.
func (p *parser) param(name string) string {
	value, ok := p.opts.Params[name]
	if !ok {
		p.failf("Parameter not found `%s`", name)
	}
	if p.substituted += len(value); p.substituted > maxSubstituted {
		p.failf("Query is too long: its parameters add more than %d bytes", maxSubstituted)
	}
	if p.reserve(len(value)); p.err != nil { // each use may make a copy
		return ""
	}
	return value
}

// advance consumes the next token and returns it.
func (p *parser) advance() token {
	t := p.tok
	if p.err == nil {
		p.tok = p.lex.next()
	}
	return t
}

// peek returns the token after the next.
func (p *parser) peek() token {
	pos, last := p.lex.pos, p.lex.last
	t := p.lex.next()
	p.lex.pos, p.lex.last = pos, last
	return t
}

func (p *parser) accept(kind tokenKind) bool {
	if p.tok.kind != kind {
		return false
	}
	p.advance()
	return true
}

func (p *parser) expect(kind tokenKind) token {
	if p.tok.kind != kind {
		p.failAt(p.tok, "Syntax error")
	}
	return p.advance()
}

func (p *parser) isKeyword(word string) bool {
	return p.tok.kind == tokWord && strings.EqualFold(p.tok.text, word)
}

// failAt records an error about t.
func (p *parser) failAt(t token, what string) {
	p.failf("%s at offset %d near %s", what, t.offset, t.near)
}

// failf records an error unless there is one already.
func (p *parser) failf(format string, args ...any) {
	if p.err == nil {
		p.err = errorf(format, args...)
	}
	p.tok = token{}
}
