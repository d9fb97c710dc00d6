package searchmodel

import (
	"fmt"
	"math/rand/v2"
)

// A Box is a rectangle along the axes, or a point if its corners are equal.
type Box struct{ Min, Max [2]int }

// newBox returns a box whose coordinates have the given parity. Documents have even ones and queries odd ones, so their
// edges are a degree apart. That is more than an edge bends on the sphere, and both coordinate systems give one answer.
func newBox(r *rand.Rand, parity int) *Box {
	var b Box
	point := r.IntN(4) == 0
	for axis := range b.Min {
		b.Min[axis] = 2*r.IntN(6) - 10 + parity
		if b.Max[axis] = b.Min[axis]; !point {
			b.Max[axis] += 2 * (1 + r.IntN(7))
		}
	}
	return &b
}

// String returns b in well-known text.
func (b *Box) String() string {
	if b.Min == b.Max {
		return fmt.Sprintf("POINT(%d %d)", b.Min[0], b.Min[1])
	}
	return fmt.Sprintf("POLYGON((%[1]d %[2]d, %[1]d %[4]d, %[3]d %[4]d, %[3]d %[2]d, %[1]d %[2]d))", b.Min[0], b.Min[1], b.Max[0], b.Max[1])
}

// MarshalText returns the box as a GEOSHAPE field holds it.
func (b *Box) MarshalText() ([]byte, error) { return []byte(b.String()), nil }

func (b *Box) contains(o *Box) bool {
	return b.Min[0] <= o.Min[0] && b.Min[1] <= o.Min[1] && o.Max[0] <= b.Max[0] && o.Max[1] <= b.Max[1]
}

func (b *Box) intersects(o *Box) bool {
	return b.Min[0] <= o.Max[0] && b.Min[1] <= o.Max[1] && o.Min[0] <= b.Max[0] && o.Min[1] <= b.Max[1]
}

// area returns a clause on the GEOSHAPE field.
func (g *generator) area() clause {
	if g.schema.has("shape", "INDEXMISSING") && g.IntN(5) == 0 {
		return clause{"ismissing(@shape)", func(d *Document) bool { return d.Shape == nil }}
	}
	area := newBox(g.Rand, 1)
	relation := pick(g.Rand, []struct {
		name  string
		holds func(*Box) bool
	}{
		{"WITHIN", area.contains},
		{"CONTAINS", func(b *Box) bool { return b.contains(area) }},
		{"INTERSECTS", area.intersects},
		{"DISJOINT", func(b *Box) bool { return !area.intersects(b) }},
	})
	text := fmt.Sprintf("@shape:[%s %s]", relation.name, g.param(area.String()))
	return clause{text, func(d *Document) bool { return d.Shape != nil && relation.holds(d.Shape) }}
}
