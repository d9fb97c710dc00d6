// Package shape parses points and polygons from well-known text, and tests their spatial relations on a plane or on a
// sphere. It knows nothing about indexes or queries.
//
// A Shape holds only its coordinates, so its memory use is known. The representations that the geometry libraries need
// live only as long as one [Test].
package shape

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/peterstace/simplefeatures/geom"
)

// Limits on a shape. They bound the work that cannot be interrupted.
const (
	MaxVertices = 10_000
	MaxText     = 1 << 20

	maxCoordinate = 1e100 // products must not overflow
)

// PeakPerByte bounds the memory that Parse takes for each byte of text.
const PeakPerByte = 64

// A Shape is a valid point or polygon. It is immutable.
type Shape struct {
	// Min and Max are the corners of a box that contains the shape.
	Min, Max [2]float64

	rings     [][]float64 // pairs of x and y; the shell comes first, and a ring ends with its first vertex
	spherical bool        // x and y are a longitude and a latitude, and edges are great circles
}

// Parse parses a POINT or POLYGON. As in Redis, a ring may have either direction, and need not be closed.
func Parse(wkt string, spherical bool) (*Shape, error) {
	switch {
	case len(wkt) > MaxText:
		return nil, fmt.Errorf("a geometry is limited to %d bytes", MaxText)
	case !strings.HasPrefix(wkt, "POI") && !strings.HasPrefix(wkt, "POL"):
		return nil, errors.New("unknown geometry type")
	}
	g, err := geom.UnmarshalWKT(wkt, geom.NoValidate{})
	if err != nil {
		return nil, fmt.Errorf("invalid text. Expected a POINT or POLYGON: %.200s", err)
	}
	s := &Shape{spherical: spherical}
	if err := s.fill(g); err != nil {
		return nil, fmt.Errorf("invalid geometry: %w", err)
	}
	return s, nil
}

func (s *Shape) fill(g geom.Geometry) error {
	switch all := g.DumpCoordinates(); {
	case g.IsEmpty():
		return errors.New("it has too few points")
	case g.CoordinatesType() != geom.DimXY:
		return errors.New("it has more than two dimensions")
	case all.Length() > MaxVertices:
		return fmt.Errorf("it has more than %d points", MaxVertices)
	case g.IsPoint():
		s.rings = [][]float64{distinct(all)}
	default:
		for _, ring := range g.MustAsPolygon().DumpRings() {
			xy := distinct(ring.Coordinates())
			if len(xy) > 0 && !slices.Equal(xy[:2], xy[len(xy)-2:]) {
				xy = append(xy, xy[:2]...)
			}
			if s.rings = append(s.rings, slices.Clone(xy)); len(xy) < 8 {
				return errors.New("it has too few points")
			}
		}
	}
	if err := s.measure(); err != nil {
		return err
	}
	if s.spherical {
		return s.completeOnSphere()
	}
	return s.planar().Validate()
}

// distinct returns the coordinates without immediate repetitions.
func distinct(points geom.Sequence) (xy []float64) {
	for i := range points.Length() {
		if p := points.GetXY(i); i == 0 || p != points.GetXY(i-1) {
			xy = append(xy, p.X, p.Y)
		}
	}
	return xy
}

// measure sets the box of the vertices, and checks their range.
func (s *Shape) measure() error {
	limits := [2]float64{maxCoordinate, maxCoordinate}
	if s.spherical {
		limits = [2]float64{360, 90}
	}
	s.Min, s.Max = limits, [2]float64{-limits[0], -limits[1]}
	for _, ring := range s.rings {
		for i, c := range ring {
			if axis := i % 2; math.Abs(c) <= limits[axis] {
				s.Min[axis], s.Max[axis] = min(s.Min[axis], c), max(s.Max[axis], c)
			} else {
				return fmt.Errorf("the coordinate %g is out of range", c)
			}
		}
	}
	return nil
}

// Bytes returns the memory of s.
func (s *Shape) Bytes() int64 {
	n := 64 + 24*cap(s.rings)
	for _, ring := range s.rings {
		n += 8 * cap(ring)
	}
	return int64(n)
}

func (s *Shape) isPoint() bool { return len(s.rings[0]) == 2 }

func (s *Shape) vertices() (n int) {
	for _, ring := range s.rings {
		n += len(ring) / 2
	}
	return n
}

func (s *Shape) boxMeets(o *Shape) bool {
	return s.Min[0] <= o.Max[0] && o.Min[0] <= s.Max[0] && s.Min[1] <= o.Max[1] && o.Min[1] <= s.Max[1]
}
