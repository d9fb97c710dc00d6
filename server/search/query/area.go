package query

import (
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/server/search/shape"
)

// maxAreaBytes bounds the text of a query's shapes, because parsing them cannot be interrupted.
const maxAreaBytes = 2 * shape.MaxText

// shapeBytesPerByte is the memory of parsing a shape, for each byte of its text.
const shapeBytesPerByte = 16

// An Area holds the arguments of a clause on a GEOSHAPE field.
type Area struct {
	Relation shape.Relation
	Shape    *shape.Shape

	text string
}

var relations = map[string]shape.Relation{
	"contains": shape.Contains, "within": shape.Within, "disjoint": shape.Disjoint, "intersects": shape.Intersects,
}

// area parses "$shape]", which follows a relation.
func (p *parser) area(f fieldRef, r shape.Relation) *Node {
	n := p.node(Shape)
	n.Field, n.Area = f.index, &Area{Relation: r}
	isShape := p.hasType(f, schema.GeoShape)
	n.Area.text = p.param(p.expect(tokParam).text)
	p.expect(']')
	if p.areaBytes += len(n.Area.text); p.areaBytes > maxAreaBytes {
		p.failf("Query is too complex: the limit is %d bytes of shapes", maxAreaBytes)
	}
	if p.reserve(shapeBytesPerByte * len(n.Area.text)); isShape && p.err == nil {
		var err error
		if n.Area.Shape, err = shape.Parse(n.Area.text, p.def.Fields[f.index].Coordinates == schema.Spherical); err != nil {
			p.failf("Error querying geoshape index: %s", err)
		}
	}
	return n
}
