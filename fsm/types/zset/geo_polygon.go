package zset

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/geo"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/decimal"
)

const (
	// maxVertices and maxEdgeTests bound a polygon search to about a second. It tests every edge for
	// every member near the polygon.
	maxVertices  = 100_000
	maxEdgeTests = 500_000_000

	vertexSteps = 30 // parse a vertex and add it to the center
	edgeTests   = 10 // per step

	errVertices  resp.LimitError = "ERR BYPOLYGON accepts at most 100000 vertices"
	errEdgeTests resp.LimitError = "ERR BYPOLYGON is limited to 500000000 vertices times nearby members: simplify or split the polygon"
)

// parsePolygon parses a count and that many vertices. It returns the number of arguments consumed,
// including the preceding BYPOLYGON.
func (s *geoSearch) parsePolygon(args command.Args) (consumed int, err error) {
	n, ok := decimal.ParseInt(args[0])
	switch {
	case !ok || n < math.MinInt32 || n > math.MaxInt32:
		return 0, errGeoVertexCount
	case n < 3 || n > int64(len(args)-1)/2:
		return 0, errGeoFewVertices
	case n > maxVertices:
		return 0, errVertices
	}
	s.area.Vertices = make([]geo.Point, n)
	for i := range s.area.Vertices {
		if s.area.Vertices[i], err = parsePoint(args[1+2*i:]); err != nil {
			return 0, err
		}
	}
	return 2 + 2*int(n), nil
}

// preparePolygon completes the area of a polygon search, and charges for its edge tests in advance.
func (s *geoSearch) preparePolygon(v *keyspace.View) error {
	if s.area.Vertices == nil || s.z == nil {
		return nil
	}
	s.area = geo.Polygon(s.area.Vertices)
	nearby := 0
	for _, r := range s.area.Ranges() {
		from, to := s.z.Between(Bound{Score: r.Min}, Bound{Score: r.Max, Open: true})
		nearby += max(0, to-from)
	}
	vertices := len(s.area.Vertices)
	if v.Spend(vertices * vertexSteps); nearby > maxEdgeTests/vertices {
		return errEdgeTests
	}
	return command.Prepay(v, nearby*distanceSteps+nearby*vertices/edgeTests)
}
