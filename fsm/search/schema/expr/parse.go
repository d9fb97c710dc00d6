package expr

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/internal/base/cfloat"
	"github.com/raftkv/raftkv/resp"
)

// Precedence levels, from the loosest. As in Redis, !a == b negates the comparison.
const (
	orLevel = iota
	andLevel
	comparisonLevel
	sumLevel
	productLevel
	powerLevel
)

// operators lists longer spellings before their prefixes.
var operators = []struct {
	text  string
	op    operator
	level int
}{
	{"||", or, orLevel}, {"&&", and, andLevel},
	{"==", equal, comparisonLevel}, {"!=", unequal, comparisonLevel}, {"<=", lessOrEqual, comparisonLevel},
	{">=", greaterOrEqual, comparisonLevel}, {"<", less, comparisonLevel}, {">", greater, comparisonLevel},
	{"+", add, sumLevel}, {"-", subtract, sumLevel},
	{"*", multiply, productLevel}, {"/", divide, productLevel}, {"%", modulo, productLevel}, {"^", power, powerLevel},
}

// Parse parses the FILTER of an index. Its error is a resp.Error.
func Parse(text string) (*Expr, error) { return parse(text, false) }

// ParseStep is like Parse for a step of an aggregation, which may also call matched_terms.
func ParseStep(text string) (*Expr, error) { return parse(text, true) }

func parse(text string, step bool) (*Expr, error) {
	if len(text) > MaxLength {
		return nil, resp.Errorf("Expression is limited to %d bytes", MaxLength)
	}
	p := parser{text: text, step: step}
	root := p.binary(orLevel)
	if p.skipSpaces(); p.at < len(text) {
		p.failHere()
	}
	if p.err != nil {
		return nil, p.err
	}
	return &Expr{Properties: p.properties, root: root}, nil
}

// parser is a recursive-descent parser. An error moves it to the end of the text, so that all loops end.
type parser struct {
	text       string
	step       bool // see ParseStep
	at, depth  int
	properties []string
	err        error
}

func (p *parser) fail(err resp.Error) {
	if p.at = len(p.text); p.err == nil {
		p.err = err
	}
}

func (p *parser) failHere() {
	near, _, _ := strings.Cut(p.text[p.at:], " ")
	p.fail(resp.Errorf("Syntax error at offset %d near '%s'", p.at, Clip(near)))
}

func (p *parser) skipSpaces() { p.span(func(c byte) bool { return c <= ' ' }) }

// span consumes and returns the bytes that satisfy ok.
func (p *parser) span(ok func(byte) bool) string {
	start := p.at
	for p.at < len(p.text) && ok(p.text[p.at]) {
		p.at++
	}
	return p.text[start:p.at]
}

func (p *parser) accept(token string) bool {
	p.skipSpaces()
	found := strings.HasPrefix(p.text[p.at:], token)
	if found {
		p.at += len(token)
	}
	return found
}

func (p *parser) expect(token string) {
	if !p.accept(token) {
		p.failHere()
	}
}

// binary parses operands joined by operators of the given level or above.
func (p *parser) binary(level int) *node {
	left, compared := p.operand(), false
	for {
		op, found, ok := p.operator(level)
		switch {
		case !ok:
			return left
		case found == comparisonLevel && compared: // comparisons do not chain
			p.failHere()
		case op == power:
			left = &node{op: op, args: []*node{left, p.nested(found)}}
		default:
			left = &node{op: op, args: []*node{left, p.binary(found + 1)}}
		}
		compared = found == comparisonLevel
	}
}

// operator consumes an operator of the given level or above, and returns it with its level.
func (p *parser) operator(minLevel int) (op operator, level int, ok bool) {
	for _, o := range operators {
		if o.level >= minLevel && p.accept(o.text) {
			return o.op, o.level, true
		}
	}
	return 0, 0, false
}

// nested is like binary, but counts against MaxDepth.
func (p *parser) nested(level int) *node {
	if p.depth == MaxDepth {
		p.fail(resp.Errorf("Expression is limited to %d levels of nesting", MaxDepth))
		return nil
	}
	p.depth++
	n := p.binary(level)
	p.depth--
	return n
}

func (p *parser) operand() *node {
	switch {
	case p.accept("("):
		n := p.nested(orLevel)
		p.expect(")")
		return n
	case p.accept("!"):
		return &node{op: not, args: []*node{p.nested(comparisonLevel)}}
	case p.accept("@"):
		return p.property()
	case p.accept(`"`), p.accept("'"):
		quote := p.text[p.at-1]
		s := p.escaped(func(c byte) bool { return c != quote && c != '\n' })
		if p.at == len(p.text) || p.text[p.at] != quote {
			p.failHere()
			return nil
		}
		p.at++
		return &node{value: StringValue(s)}
	case p.at < len(p.text) && isLetter(p.text[p.at]):
		return p.symbol()
	}
	return p.number()
}

// escaped consumes the bytes that satisfy ok or follow a backslash. It removes a backslash before punctuation or a
// space.
func (p *parser) escaped(ok func(byte) bool) string {
	var b []byte
	for ; p.at < len(p.text); p.at++ {
		if p.text[p.at] == '\\' && p.at+1 < len(p.text) && (!isWord(p.text[p.at+1]) || p.text[p.at+1] == '_') {
			p.at++
		} else if !ok(p.text[p.at]) {
			break
		}
		b = append(b, p.text[p.at])
	}
	return string(b)
}

func (p *parser) property() *node {
	name := p.escaped(isWord)
	if name == "" {
		p.failHere()
	}
	return p.read(name)
}

func (p *parser) read(name string) *node {
	i := slices.Index(p.properties, name)
	switch {
	case i >= 0:
	case len(p.properties) == maxProperties:
		p.fail(resp.Errorf("Expression is limited to %d properties", maxProperties))
	default:
		i, p.properties = len(p.properties), append(p.properties, name)
	}
	return &node{op: property, index: i}
}

func (p *parser) number() *node {
	rest := p.text[p.at:]
	digits := strings.TrimLeft(rest[:min(len(rest), 2)], "+-")
	if digits == "" || !isDigit(digits[0]) && digits[0] != 'i' {
		p.failHere()
		return nil
	}
	f, n, _ := cfloat.Strtod(rest)
	if p.at += n; n == 0 {
		p.failHere()
	}
	return &node{value: NumberValue(f)}
}

func (p *parser) symbol() *node {
	name := p.span(isWord)
	switch {
	case name == "inf":
		return &node{value: NumberValue(math.Inf(1))}
	case p.accept("("):
		return p.call(name)
	case name != "NULL" && p.step && p.at < len(p.text) && isLetter(p.text[p.at]):
		p.failHere()
	case name != "NULL":
		p.fail(resp.Error("Unknown symbol '" + Clip(name) + "'"))
	}
	return &node{value: NullValue()}
}

func (p *parser) call(name string) *node {
	n := &node{op: call, function: findFunction(name)}
	if !p.accept(")") {
		for more := true; more; more = p.accept(",") {
			n.args = append(n.args, p.nested(orLevel))
		}
		p.expect(")")
	}
	switch f := n.function; {
	case strings.EqualFold(name, "matched_terms") && !p.step:
		p.fail("Function 'matched_terms' is not supported")
	case f == nil:
		p.fail(resp.Error("Unknown function name '" + Clip(name) + "'"))
	case len(n.args) < f.minArgs || len(n.args) > f.maxArgs:
		want := strconv.Itoa(f.minArgs)
		if f.minArgs != f.maxArgs {
			want = "between " + want + " and " + strconv.Itoa(f.maxArgs)
		}
		p.fail(resp.Errorf("Function '%s' expects %s arguments, but got %d", name, want, len(n.args)))
	case f.name == "matched_terms":
		n.args = slices.Insert(n.args, 0, p.read(MatchedTerms))
	}
	return n
}

func isDigit(c byte) bool  { return '0' <= c && c <= '9' }
func isLetter(c byte) bool { return 'a' <= c|0x20 && c|0x20 <= 'z' }
func isWord(c byte) bool   { return isLetter(c) || isDigit(c) || c == '_' || c >= 0x80 }
