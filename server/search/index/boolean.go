package index

import (
	"cmp"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/raftkv/raftkv/server/search/query"
)

// An intersection matches the documents that all its children match, close enough together.
type intersection struct {
	plan
	children []clause
	bySize   []clause
	slop     int
	inOrder  bool
	weight   float64
}

func (e *evaluation) compileIntersection(n *query.Node) clause {
	c := &intersection{children: e.compileEach(n.Children), slop: n.Slop, inOrder: n.InOrder, weight: n.Weight}
	c.bySize = slices.SortedStableFunc(slices.Values(c.children), func(a, b clause) int {
		return cmp.Compare(a.estimate().size, b.estimate().size)
	})
	c.plan = c.bySize[0].estimate()
	for _, child := range c.bySize[1:] {
		c.cost += min(c.size, child.estimate().cost)
	}
	if c.slop != query.NoSlop {
		c.cost += c.size
	}
	return c
}

// collect starts with the smallest child. For each other child it either tests the remaining
// documents or intersects bitmaps, whichever is less work, so a broad clause costs a selective query
// almost nothing.
func (c *intersection) collect(e *evaluation) *roaring.Bitmap {
	docs := c.bySize[0].collect(e)
	for _, child := range c.bySize[1:] {
		if docs.IsEmpty() {
			break
		}
		if _, ok := unwrap(child).(*optional); ok {
			continue
		}
		if int(docs.GetCardinality()) < child.estimate().cost {
			docs = e.keep(docs, child)
		} else {
			docs.And(child.collect(e))
		}
	}
	if c.slop != query.NoSlop {
		return e.keep(docs, c)
	}
	return docs
}

func (c *intersection) visit(e *evaluation, d *document) (total float64, ok bool) {
	near, top := c.slop != query.NoSlop, e.top == clause(c)
	f := e.enter(near || top)
	for _, child := range c.children {
		score, ok := child.visit(e, d)
		if !ok {
			return 0, e.leave(f, false)
		}
		total += score
		e.endChild(f)
	}
	if top {
		e.spread = spread(e.lists(f), len(c.children))
	}
	return c.weight * total, e.leave(f, !near || e.closeEnough(e.lists(f), c.slop, c.inOrder))
}

// A union matches the documents that any of its children match.
type union struct {
	plan
	children []clause
	weight   float64
}

func newUnion(children []clause, weight float64) clause {
	c := &union{children: children, weight: weight}
	for _, child := range children {
		c.size += child.estimate().size
		c.cost += child.estimate().cost
	}
	return c
}

func (c *union) collect(e *evaluation) *roaring.Bitmap {
	docs := c.children[0].collect(e)
	for _, child := range c.children[1:] {
		docs.Or(child.collect(e))
	}
	return docs
}

func (c *union) visit(e *evaluation, d *document) (total float64, ok bool) {
	top := e.top == clause(c)
	f := e.enter(top)
	matched := 0
	for _, child := range c.children {
		if score, ok := child.visit(e, d); ok {
			matched++
			total = e.scoring.either(total, score)
			e.endChild(f)
			if e.scoring == nil && e.tracking == 0 {
				break
			}
		}
	}
	if top {
		e.spread = spread(e.lists(f), matched)
	}
	return c.weight * total, e.leave(f, matched > 0)
}

// A negation matches the documents that its child does not match.
type negation struct {
	plan
	child clause
}

func (c *negation) collect(e *evaluation) *roaring.Bitmap {
	docs := e.clone(e.ix.live)
	docs.AndNot(c.child.collect(e))
	return docs
}

func (c *negation) visit(e *evaluation, d *document) (float64, bool) {
	mark := len(e.positions)
	_, ok := c.child.visit(e, d)
	e.positions = e.positions[:mark]
	return 0, !ok
}

// An optional matches every document, and scores those that its child matches.
type optional struct {
	plan
	child  clause
	weight float64
}

func (c *optional) collect(e *evaluation) *roaring.Bitmap { return e.clone(e.ix.live) }

func (c *optional) visit(e *evaluation, d *document) (float64, bool) {
	if score, ok := c.child.visit(e, d); ok {
		return c.weight * score, true
	}
	return 0, true
}

// everything is the query "*".
type everything struct{ plan }

func (c *everything) collect(e *evaluation) *roaring.Bitmap { return e.clone(e.ix.live) }

func (c *everything) visit(e *evaluation, d *document) (float64, bool) {
	return e.scoring.term(1, 1, d), true
}

// A setClause matches a known set of documents, and adds nothing to their scores.
type setClause struct {
	plan
	docs *roaring.Bitmap
}

func newSet(docs *roaring.Bitmap) clause {
	size := int(docs.GetCardinality())
	return &setClause{plan{size, size / bitmapSpeedup}, docs}
}

func (c *setClause) collect(e *evaluation) *roaring.Bitmap { return e.clone(c.docs) }

func (c *setClause) visit(e *evaluation, d *document) (float64, bool) {
	e.spend(1)
	return 0, c.docs.Contains(d.id)
}
