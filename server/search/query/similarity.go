package query

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// A Similarity is a vector clause that arrives as separate arguments, like the VSIM of FT.HYBRID.
type Similarity struct {
	Field, Param string
	K            int // 0 for a range query
	Radius       float64
	Filter       string      // a query; "*" for none
	Options      [][2]string // names and values, as in a KNN or VECTOR_RANGE clause
}

// Query returns the query for s, which yields one distance. Its errors are of type resp.Error.
func (s *Similarity) Query(def *schema.Definition, opts Options) (*Query, error) {
	q, err := Parse(s.Filter, def, opts)
	field := def.Field(s.Field)
	switch {
	case err != nil:
		return nil, err
	case q.HasVectors():
		return nil, errorf("Vector expressions are not allowed in FT.HYBRID VSIM FILTER")
	case q.Root.contains(func(n *Node) bool { return n.Weight != 1 }):
		return nil, errorf("Weight attributes are not allowed in FT.HYBRID VSIM FILTER")
	case field < 0:
		return nil, errorf("Unknown field `%s`", s.Field)
	case def.Fields[field].Type != schema.Vector:
		return nil, errorf("Expected a VECTOR field `%s`", s.Field)
	}
	p := newParser("", def, &opts)
	n, filter := p.node(Within), q.Root
	n.Field, n.Vector = field, &Vector{Blob: []byte(p.param(s.Param)), K: s.K, Radius: s.Radius, param: s.Param}
	if s.K > 0 {
		n.Kind = Nearest
	}
	q.Root, q.Distances = n, []string{"__" + s.Field + "_score"}
	switch {
	case filter.Kind == Everything:
	case n.Kind == Nearest:
		n.Children = []*Node{filter}
	default:
		q.Root = &Node{Kind: Intersect, Children: []*Node{n, filter}, Weight: 1, Slop: NoSlop}
	}
	for _, o := range s.Options {
		p.addOption(n.Vector, o[0], o[1])
	}
	if p.checkVector(n); p.err != nil {
		return nil, p.err
	}
	return q, nil
}

// HasVectors reports whether q has a KNN or VECTOR_RANGE clause.
func (q *Query) HasVectors() bool {
	return q.Root.contains(func(n *Node) bool { return n.Vector != nil })
}

func (n *Node) contains(match func(*Node) bool) bool {
	return match(n) || slices.ContainsFunc(n.Children, func(child *Node) bool { return child.contains(match) })
}
