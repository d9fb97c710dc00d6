package query

import (
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// maxK is Redis's limit on the number of neighbors.
const maxK = 1 << 58

const badVector = "Error parsing vector similarity query: "

// nearest parses "=>[KNN k @field $blob options AS name]=>{attributes}". filter may be nil.
func (p *parser) nearest(filter *Node) *Node {
	p.expect(tokArrow)
	p.expect('[')
	command := p.expect(tokWord)
	n := p.node(Nearest)
	if filter != nil {
		n.Children = []*Node{filter}
	}
	if !p.atWord() {
		p.failAt(p.tok, "Syntax error")
	}
	count := p.advance()
	if count.kind != tokParam && !isCount(count.text) {
		p.failAt(count, "Syntax error")
	}
	f := p.field(p.expect(tokField))
	if !strings.EqualFold(command.text, "KNN") && p.tok.kind == tokParam {
		p.failAt(command, "Syntax error: Expecting Vector Similarity command")
	}
	n.Vector = p.vector()
	n.Vector.K = p.neighbors(count)
	for p.tok.kind == tokWord && !p.isKeyword("AS") {
		p.addOption(n.Vector, p.advance().text, p.word())
	}
	if p.accept(tokWord) {
		n.Vector.name = p.word()
	}
	p.expect(']')
	if p.accept(tokArrow) {
		p.attributes(n)
	}
	if n.Vector.name == "" {
		n.Vector.name = "__" + f.near + "_score"
	}
	return p.bind(n, f, schema.Vector)
}

// neighbors returns the k of a KNN clause, for which t is a count or a parameter.
func (p *parser) neighbors(t token) int {
	value := t.text
	if t.kind == tokParam {
		value = p.param(t.text)
	}
	k, err := strconv.Atoi(value)
	if !isCount(value) {
		p.failf("Invalid numeric value (%s) for parameter `%s`", value, t.text)
	} else if err != nil || k > maxK {
		p.failf(badVector+"query KNN K parameter is too large, must not exceed %d", maxK)
	}
	return k
}

func isCount(s string) bool { return s != "" && digitsLen(s) == len(s) }

// within parses "VECTOR_RANGE radius $blob]", or a relation to a shape.
func (p *parser) within(f fieldRef) *Node {
	command := p.advance()
	if r, is := relations[strings.ToLower(command.text)]; is {
		return p.area(f, r)
	}
	radius := p.number()
	n := p.node(Within)
	n.Vector = p.vector()
	n.Vector.Radius = radius
	if !strings.EqualFold(command.text, "VECTOR_RANGE") {
		p.failAt(command, "Syntax error: expecting vector similarity range command")
	}
	p.expect(']')
	if radius < 0 {
		p.failf(badVector+"negative radius (%s) given in a range query", formatG(radius))
	}
	return p.bind(n, f, schema.Vector)
}

// vector parses the parameter that holds a query vector.
func (p *parser) vector() *Vector {
	name := p.expect(tokParam).text
	return &Vector{Blob: []byte(p.param(name)), Distance: -1, param: name}
}

func isVectorOption(lower string) bool {
	return slices.Contains([]string{
		"ef_runtime", "epsilon", "hybrid_policy", "batch_size", "search_window_size", "use_search_history", "search_buffer_capacity",
	}, lower)
}

func (p *parser) addOption(v *Vector, name, value string) {
	if !isVectorOption(strings.ToLower(name)) {
		p.failVector("Invalid option")
	}
	if v.has(name) {
		p.failVector("Parameter was specified twice")
	}
	v.options = append(v.options, option{name, value})
}

func (v *Vector) has(name string) bool {
	return slices.ContainsFunc(v.options, func(o option) bool { return strings.EqualFold(o.name, name) })
}

// checkVector validates a vector clause against its field, and interprets its options.
func (p *parser) checkVector(n *Node) {
	field, v := &p.def.Fields[n.Field].Vector, n.Vector
	if len(v.Blob) != field.BlobSize() && !p.opts.Unchecked {
		p.failf(badVector+"query vector blob size (%d) does not match index's expected size (%d).", len(v.Blob), field.BlobSize())
	}
	for _, o := range v.options {
		if problem := setOption(n, o, field.Algorithm); problem != "" {
			p.failVector(problem)
		}
	}
	if v.Exact && v.has("batch_size") {
		p.failVector("'batch size' is irrelevant for the selected policy")
	}
	if v.Exact && v.EF > 0 {
		p.failVector("'EF_RUNTIME' is irrelevant for the selected policy")
	}
}

// setOption interprets one option of a vector clause, and returns what is wrong with it, or "".
func setOption(n *Node, o option, algorithm schema.Algorithm) string {
	const badValue = "Invalid value was given"
	v, name := n.Vector, strings.ToLower(o.name)
	count, err := strconv.Atoi(o.value)
	graph, breadth := algorithm.HasGraph(), name == "ef_runtime" || name == "search_window_size"
	switch {
	case name == "use_search_history", name == "search_buffer_capacity":
		return strings.ToUpper(name) + " is not supported"
	case !graph && name == "epsilon", name == "ef_runtime" && (algorithm != schema.HNSW || n.Kind == Within),
		name == "search_window_size" && algorithm != schema.Vamana:
		return "Invalid option"
	case name == "epsilon" && n.Kind != Within:
		return "range query attributes were sent for a non-range query"
	case name == "epsilon":
		var ok bool
		if v.Epsilon, ok = ParseNumber(o.value); !ok || v.Epsilon <= 0 {
			return badValue
		}
	case !breadth && len(n.Children) == 0:
		return "hybrid query attributes were sent for a non-hybrid query"
	case name == "hybrid_policy":
		if v.Exact = strings.EqualFold(o.value, "ADHOC_BF"); !v.Exact && !strings.EqualFold(o.value, "BATCHES") {
			return "invalid hybrid policy was given"
		}
	case err != nil || count <= 0:
		return badValue
	case breadth || graph && !v.has("ef_runtime") && !v.has("search_window_size"):
		// The graph is searched once with the filter, so a batch is the list of candidates.
		v.EF = count
	}
	return ""
}

func (p *parser) failVector(problem string) {
	p.failf("%s (Error parsing vector similarity parameters)", problem)
}
