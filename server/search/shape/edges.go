package shape

import (
	"errors"

	"github.com/peterstace/simplefeatures/rtree"
)

// minIndexedVertices is the size from which an index of a query's edges is faster than a scan.
const minIndexedVertices = 32

// An edgeIndex finds the edges of a polygon by their bounding boxes.
type edgeIndex struct {
	tree  boxTree
	edges []edgePosition // by record ID
}

type boxTree interface {
	RangeSearch(rtree.Box, func(id int) error) error
}

// errStop ends a search. After rtree.Stop, the search would go on in the next node.
var errStop = errors.New("stop")

// An edgePosition identifies the edge that starts at a vertex of a ring.
type edgePosition struct{ ring, vertex int }

// newEdgeIndex indexes the edges of s by the boxes that box returns.
func newEdgeIndex(s *Shape, box func(edgePosition) (low, high [2]float64)) *edgeIndex {
	x, items := &edgeIndex{edges: make([]edgePosition, 0, s.vertices())}, make([]rtree.BulkItem, 0, s.vertices())
	for i, ring := range s.rings {
		for j := range len(ring)/2 - 1 {
			items = append(items, rtree.BulkItem{Box: boxOf(box(edgePosition{i, j})), RecordID: len(x.edges)})
			x.edges = append(x.edges, edgePosition{i, j})
		}
	}
	x.tree = rtree.BulkLoad(items)
	return x
}

// search yields the edges whose bounding boxes intersect the box from low to high.
func (x *edgeIndex) search(low, high [2]float64, yield func(edgePosition) bool) {
	_ = x.tree.RangeSearch(boxOf(low, high), func(id int) error { // the only error is errStop
		if !yield(x.edges[id]) {
			return errStop
		}
		return nil
	})
}

func boxOf(low, high [2]float64) rtree.Box {
	return rtree.Box{MinX: low[0], MinY: low[1], MaxX: high[0], MaxY: high[1]}
}
