package index

import (
	"github.com/RoaringBitmap/roaring/v2"
	"github.com/tidwall/rtree"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/server/search/query"
	"github.com/raftkv/raftkv/server/search/shape"
)

// The memory of a shapeField beyond its shapes.
const (
	shapeEntrySize = 96   // in the tree and the map
	shapeTreeSize  = 2400 // the first node
)

// A shapeField holds the values of a GEOSHAPE field. A document has at most one.
type shapeField struct {
	byDoc map[uint32]*shape.Shape
	boxes boxTree
	bytes int64
}

// boxTree is an rtree.RTreeG. The interface spares every importer from compiling the tree's methods again.
type boxTree interface {
	Len() int
	Insert(low, high [2]float64, id uint32)
	Delete(low, high [2]float64, id uint32)
	Scan(yield func(low, high [2]float64, id uint32) bool)
	Search(low, high [2]float64, yield func(low, high [2]float64, id uint32) bool)
}

type fieldShape struct {
	field int
	*shape.Shape
}

func newShapeField() *shapeField {
	return &shapeField{byDoc: make(map[uint32]*shape.Shape), boxes: new(rtree.RTreeG[uint32]), bytes: shapeTreeSize}
}

func (f *shapeField) add(id uint32, s *shape.Shape) {
	f.byDoc[id] = s
	f.boxes.Insert(s.Min, s.Max, id)
	f.bytes += shapeEntrySize + s.Bytes()
}

func (f *shapeField) remove(id uint32) {
	if s := f.byDoc[id]; s != nil {
		delete(f.byDoc, id)
		f.boxes.Delete(s.Min, s.Max, id)
		f.bytes -= shapeEntrySize + s.Bytes()
	}
}

func (a *analyzer) addShape(field int, values []string) error {
	switch {
	case len(values) == 0:
		return nil
	case len(values) > 1:
		return failure("GEOMETRY field does not support array type")
	}
	if a.room < shapeEntrySize+shape.PeakPerByte*int64(min(len(values[0]), shape.MaxText)) {
		return ErrTooLarge
	}
	s, err := shape.Parse(values[0], a.ix.fields[field].Coordinates == schema.Spherical)
	if err != nil {
		return failure("Error indexing geoshape: " + err.Error())
	}
	a.shapes, a.room = append(a.shapes, fieldShape{field, s}), a.room-shapeEntrySize-s.Bytes()
	return nil
}

// A shapeClause matches the documents whose shape has a relation to another shape.
type shapeClause struct {
	plan
	*query.Area
	field  *shapeField
	test   *shape.Test
	weight float64
}

func (e *evaluation) compileShape(n *query.Node) clause {
	const testCost = 20
	c := &shapeClause{Area: n.Area, field: e.ix.fields[n.Field].shapes, weight: n.Weight}
	e.reserve(n.Area.Shape.TestBytes()) // if this fails, e.spend makes NewTest stop early
	c.test = shape.NewTest(n.Area.Relation, n.Area.Shape, e.spend)
	c.candidates(func(uint32) bool {
		c.size++
		return e.spend(1)
	})
	c.cost = testCost * c.size
	return c
}

// candidates yields the documents that the boxes do not rule out.
func (c *shapeClause) candidates(yield func(id uint32) bool) {
	each := func(_, _ [2]float64, id uint32) bool { return yield(id) }
	if c.Relation == shape.Disjoint {
		c.field.boxes.Scan(each)
	} else {
		c.field.boxes.Search(c.Shape.Min, c.Shape.Max, each)
	}
}

func (c *shapeClause) collect(e *evaluation) *roaring.Bitmap {
	var ids []uint32
	c.candidates(func(id uint32) bool {
		ids = append(ids, id)
		return e.spend(1)
	})
	return e.keep(e.bitmapOf(ids), c)
}

func (c *shapeClause) visit(e *evaluation, d *document) (float64, bool) {
	s := c.field.byDoc[d.id]
	if !e.spend(1) || s == nil {
		return 0, false
	}
	holds, err := c.test.Holds(s)
	if err != nil {
		e.failf("Error querying geoshape index: %.200s", err)
	}
	if !holds {
		return 0, false
	}
	return c.weight * e.scoring.filter(), true
}
