package index

import (
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/raftkv/raftkv/server/search/query"
	"github.com/raftkv/raftkv/server/search/vector"
)

// nearest returns the documents of a KNN clause. filter may be nil. A document with several vectors
// is as near as the nearest of them.
func (e *evaluation) nearest(n *query.Node, filter *roaring.Bitmap) *roaring.Bitmap {
	v, q := e.ix.fields[n.Field].vectors, e.vectorQuery(n)
	if filter != nil {
		q.Only = &vectorSet{e.ix, n.Field, filter}
	}
	k := min(n.Vector.K, v.index.Len())
	for want := k; ; want *= 2 {
		hits, err := v.index.KNN(e.ctx, q, want)
		e.fail(err)
		docs := e.record(n, hits, k)
		if e.err != nil || int(docs.GetCardinality()) == k || len(hits) < want {
			return docs
		}
	}
}

// A withinClause matches the documents of a VECTOR_RANGE clause.
type withinClause struct {
	clause
	distance int // as in query.Vector
}

// yields reports whether the match of c with d includes the clause of a distance.
func (e *evaluation) yields(c clause, d *document, distance int) bool {
	matching := func(child clause) bool {
		_, ok := child.visit(e, d)
		return ok && e.yields(child, d, distance)
	}
	switch c := unwrap(c).(type) {
	case *withinClause:
		return c.distance == distance
	case *intersection:
		return slices.ContainsFunc(c.children, func(child clause) bool { return e.yields(child, d, distance) })
	case *union:
		return slices.ContainsFunc(c.children, matching)
	case *optional:
		return matching(c.child)
	}
	return false
}

// within returns the documents of a VECTOR_RANGE clause.
func (e *evaluation) within(n *query.Node) *roaring.Bitmap {
	hits, err := e.ix.fields[n.Field].vectors.index.Range(e.ctx, e.vectorQuery(n), n.Vector.Radius)
	e.fail(err)
	return e.record(n, hits, len(hits))
}

func (e *evaluation) vectorQuery(n *query.Node) vector.Query {
	v := n.Vector
	if err := vector.Config(e.ix.fields[n.Field].Vector).Check(v.Blob); err != nil {
		e.failf("Error parsing vector similarity query: %v", err)
	}
	owners, docs := &e.ix.fields[n.Field].vectors.owners, &e.ix.docs
	return vector.Query{
		Vector: v.Blob, EF: v.EF, Epsilon: v.Epsilon, Exact: v.Exact,
		Load: func(id uint32) []byte {
			o := owners.at(id)
			return e.opts.Vectors.Vector(docs.at(o.doc).key, n.Field, int(o.nth))
		},
		Tie: func(a, b uint32) int { return compareDocuments(docs.at(owners.at(a).doc), docs.at(owners.at(b).doc)) },
	}
}

// record returns the first limit documents among hits, and keeps their distances if n yields them.
func (e *evaluation) record(n *query.Node, hits []vector.Hit, limit int) *roaring.Bitmap {
	owners := &e.ix.fields[n.Field].vectors.owners
	docs, distances := roaring.New(), make(map[uint32]float64, min(len(hits), limit))
	for _, hit := range hits {
		if doc := owners.at(hit.ID).doc; len(distances) < limit && docs.CheckedAdd(doc) {
			distances[doc] = hit.Distance
		}
	}
	if n.Vector.Distance >= 0 {
		e.distances[n.Vector.Distance] = distances
	}
	return docs
}

// A vectorSet presents a set of documents as the set of their vectors in one field.
type vectorSet struct {
	ix    *Index
	field int
	docs  *roaring.Bitmap
}

// Contains expects an ID that is in use.
func (s *vectorSet) Contains(id uint32) bool {
	return s.docs.Contains(s.ix.fields[s.field].vectors.owners.at(id).doc)
}

// GetCardinality is exact only if each document has one vector. It selects the search strategy.
func (s *vectorSet) GetCardinality() uint64 { return s.docs.GetCardinality() }

func (s *vectorSet) Iterate(yield func(id uint32) bool) {
	s.docs.Iterate(func(doc uint32) bool {
		for ref := s.ix.docs.at(doc).vector; ref != noVector && int(ref.field) <= s.field; ref = s.ix.owner(ref).next {
			if int(ref.field) == s.field && !yield(ref.id) {
				return false
			}
		}
		return true
	})
}
