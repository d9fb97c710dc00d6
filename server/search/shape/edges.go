package shape

import "github.com/tidwall/rtree"

// minIndexedVertices is the size from which an index of a query's edges is faster than a scan.
const minIndexedVertices = 32

// An edgeIndex finds the edges of a polygon by their boxes.
type edgeIndex interface {
	Insert(low, high [2]float64, at edgePosition)
	Search(low, high [2]float64, yield func(low, high [2]float64, at edgePosition) bool)
}

// An edgePosition identifies the edge that starts at a vertex of a ring.
type edgePosition struct{ ring, vertex int32 }

// newEdgeIndex returns an interface, which spares every importer from compiling the tree's methods again.
func newEdgeIndex() edgeIndex { return new(rtree.RTreeG[edgePosition]) }
