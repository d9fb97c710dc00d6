package query

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// A fieldRef is a field as a query names it.
type fieldRef struct {
	token
	index int // in the definition, or -1
}

// fieldClause parses a clause that starts with a field.
func (p *parser) fieldClause() *Node {
	f := p.field(p.advance())
	if p.tok.kind == tokCompare {
		return p.comparison(f)
	}
	fields := []fieldRef{f}
	for p.accept('|') {
		fields = append(fields, p.field(p.expect(tokWord)))
	}
	p.expect(':')
	switch {
	case len(fields) == 1 && p.accept('{'):
		return p.bind(p.tags(f.index >= 0 && p.def.Fields[f.index].CaseSensitive), f, schema.Tag)
	case len(fields) == 1 && p.accept('['):
		return p.bracketed(f)
	}
	p.inText = !p.lex.legacy
	n := p.expression(afterField)
	p.inText = false
	set := noFields
	for _, f := range fields {
		if p.hasType(f, schema.Text) {
			set = p.withField(set, f.index)
		}
	}
	if n != nil && !p.def.NoFields {
		restrict(n, set)
	}
	return n
}

// field looks up the field that t names. Dialect 1 allows unknown fields.
func (p *parser) field(t token) fieldRef {
	t.near = unescape(t.text)
	f := fieldRef{t, p.def.Field(t.near)}
	p.count()
	if f.index < 0 && !p.lex.legacy {
		p.failAt(t, "Unknown field")
	}
	return f
}

// hasType reports whether f has type want. Only dialect 1 allows it not to.
func (p *parser) hasType(f fieldRef, want schema.FieldType) bool {
	ok := f.index >= 0 && p.def.Fields[f.index].Type == want
	if !ok && !p.lex.legacy {
		p.failAt(f.token, "Expected a "+want.String()+" field")
	}
	return ok
}

// bind makes n a clause on f. As in Redis, dialect 1 drops a clause on an unknown field, and finds
// nothing in a field of another type.
func (p *parser) bind(n *Node, f fieldRef, want schema.FieldType) *Node {
	switch {
	case p.hasType(f, want):
		n.Field = f.index
		return n
	case f.index < 0:
		return nil
	}
	return p.node(Nothing)
}

// withField adds a field of the definition to set if it is a text field.
func (p *parser) withField(set FieldSet, index int) FieldSet {
	if nth := slices.Index(p.texts, &p.def.Fields[index]); nth >= 0 {
		return set.with(nth)
	}
	return set
}

// restrict limits the terms in n to the fields in set.
func restrict(n *Node, set FieldSet) {
	if n.Kind >= Tag {
		return
	}
	n.Fields = n.Fields.intersect(set)
	for _, child := range n.Children {
		restrict(child, set)
	}
}

// bracketed parses a numeric, geographic or vector range, after the opening bracket.
func (p *parser) bracketed(f fieldRef) *Node {
	if p.tok.kind == tokWord && !p.lex.legacy {
		return p.within(f)
	}
	var r Range
	r.Min, r.ExcludeMin = p.bound(f, "Bad lower range")
	if !p.lex.legacy && !r.ExcludeMin && p.accept(']') {
		return p.numeric(f, Range{Min: r.Min, Max: r.Min})
	}
	maxParam := p.tok
	r.Max, r.ExcludeMax = p.bound(f, "Bad upper range")
	if maxParam.kind == tokParam && math.IsInf(r.Max, -1) {
		p.failf("Bad upper range: %s", p.opts.Params[maxParam.text])
	}
	if r.ExcludeMin || r.ExcludeMax || p.tok.kind == ']' {
		p.expect(']')
		return p.numeric(f, r)
	}
	n := p.node(Geo)
	n.Circle = &Circle{Longitude: r.Min, Latitude: r.Max, Radius: p.number(), Unit: p.word()}
	p.expect(']')
	p.checkCircle(n.Circle)
	return p.bind(n, f, schema.Geo)
}

func (p *parser) checkCircle(c *Circle) {
	switch {
	case math.IsNaN(c.Meters()):
		p.failf("Invalid GeoFilter unit")
	case math.Abs(c.Latitude) > 90 || math.Abs(c.Longitude) > 180:
		p.failf("Invalid GeoFilter lat/lon")
	case c.Radius <= 0:
		p.failf("Invalid GeoFilter radius")
	}
}

func (p *parser) comparison(f fieldRef) *Node {
	op := p.advance().text
	x := p.number()
	r := Range{Min: x, Max: x}
	switch op[0] {
	case '<':
		r.Min, r.ExcludeMax = math.Inf(-1), op == "<"
	case '>':
		r.Max, r.ExcludeMin = math.Inf(1), op == ">"
	case '!':
		return p.wrap(Not, p.numeric(f, r))
	}
	return p.numeric(f, r)
}

func (p *parser) numeric(f fieldRef, r Range) *Node {
	n := p.node(Numeric)
	n.Range = &r
	return p.bind(n, f, schema.Numeric)
}

// bound parses one end of a range. bad is the error for a parameter that is not a number.
func (p *parser) bound(f fieldRef, bad string) (x float64, exclusive bool) {
	exclusive = p.accept('(')
	if p.tok.kind != tokParam || p.lex.legacy || f.index >= 0 && p.def.Fields[f.index].Type == schema.Geo {
		return p.number(), exclusive
	}
	value := p.param(p.advance().text)
	x, excluded, ok := ParseBound(value)
	if !ok {
		p.failf("%s: %s", bad, value)
	}
	return x, exclusive || excluded
}

// ParseBound parses one end of a numeric range, which a leading parenthesis makes exclusive.
func ParseBound(s string) (x float64, exclusive, ok bool) {
	s, exclusive = strings.CutPrefix(s, "(")
	x, ok = ParseNumber(s)
	return x, exclusive, ok
}

// ParseNumber parses a decimal number or an infinity.
func ParseNumber(s string) (float64, bool) {
	x, err := strconv.ParseFloat(s, 64)
	return x, err == nil && !math.IsNaN(x) && !strings.Contains(s, "_")
}

// number parses a number or a parameter, with any minus signs before it.
func (p *parser) number() float64 {
	sign := 1.0
	for p.accept('-') {
		sign = -sign
	}
	if p.tok.kind != tokParam || p.lex.legacy {
		x, _ := strconv.ParseFloat(p.expect(tokNumber).text, 64) // an overflow yields an infinity
		return sign * x
	}
	name := p.advance().text
	value := p.param(name)
	x, ok := ParseNumber(value)
	if !ok || underflows(value, x) {
		p.failf("Invalid numeric value (%s) for parameter `%s`", value, name)
	}
	return sign * x
}

// underflows reports whether s, which has been parsed as x, is too close to 0 for a float64.
func underflows(s string, x float64) bool {
	digits, _, _ := strings.Cut(strings.ToLower(s), "e")
	return x == 0 && strings.ContainsAny(digits, "123456789")
}

func (p *parser) missing() *Node {
	p.advance()
	p.expect('(')
	f := p.field(p.expect(tokField))
	p.expect(')')
	if f.index >= 0 && !p.def.Fields[f.index].IndexMissing {
		p.failAt(f.token, "'ismissing' requires defining the field with 'INDEXMISSING'")
	}
	n := p.node(Missing)
	n.Field = f.index
	return n
}

// filter adds the FILTER, GEOFILTER and INKEYS arguments to root.
func (p *parser) filter(root *Node) *Node {
	var filters []*Node
	for _, f := range p.opts.Filters {
		filters = append(filters, p.filterClause(f))
	}
	if p.opts.InKeys != nil {
		n := p.node(Keys)
		n.Keys = p.opts.InKeys
		filters = append(filters, n)
	}
	slices.Reverse(filters)
	switch {
	case len(filters) == 0:
	case root.Kind == Intersect:
		root.Children = append(filters, root.Children...)
	case root.Kind == Nearest:
		root.Children = []*Node{p.node(Intersect, append(filters, root.Children...)...)}
	default:
		return p.node(Intersect, append(filters, root)...)
	}
	return root
}

func (p *parser) filterClause(f Filter) *Node {
	n, want := p.node(Numeric), schema.Numeric
	n.Field, n.Range, n.Circle = p.def.Field(f.Field), f.Range, f.Circle
	if f.Circle != nil {
		n.Kind, want = Geo, schema.Geo
		p.checkCircle(f.Circle)
	}
	switch {
	case n.Field >= 0 && p.def.Fields[n.Field].Type == want:
		return n
	case p.lex.legacy:
	case n.Field >= 0:
		p.failf("Field is not a %s field, field: %s", strings.ToLower(want.String()), f.Field)
	case want == schema.Geo:
		p.failf("Unknown Field, field: %s", f.Field)
	default:
		p.failf("Unknown Field '%s'", f.Field)
	}
	return p.node(Nothing)
}

// inFields returns the fields that INFIELDS allows.
func (p *parser) inFields() FieldSet {
	if len(p.opts.InFields) == 0 || p.def.NoFields {
		return FieldSet{}
	}
	set := noFields
	for _, name := range p.opts.InFields {
		if index := p.def.Field(name); index >= 0 {
			set = p.withField(set, index)
		}
	}
	return set
}
