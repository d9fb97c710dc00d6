package vector

import (
	"cmp"
	"errors"
	"math"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// Errors for vectors that can be neither indexed nor searched for.
var (
	ErrSize      = errors.New("vector has the wrong size")
	ErrNotFinite = errors.New("vector has an element that is NaN, infinite or too large")
)

// Redis's defaults.
const (
	defaultM              = 16
	defaultEFConstruction = 200
	defaultEFRuntime      = 10
	defaultEpsilon        = 0.01
)

const (
	// maxTrainingThreshold caps the effect of TRAINING_THRESHOLD, as in Redis.
	maxTrainingThreshold = 100 << 10
	// maxDim keeps the inner product of two codes within an int32.
	maxDim = 1 << 17
	// maxSquaredNorm keeps every distance within a float64. Only FLOAT64 elements can exceed it.
	maxSquaredNorm = 1e300
	// minSquaredNorm is the size below which a vector has no direction for COSINE.
	minSquaredNorm = 1e-280
)

// Config describes an index. Zero HNSW parameters select Redis's defaults.
type Config schema.VectorOptions

// Check returns ErrSize or ErrNotFinite if blob is not a valid vector.
func (c Config) Check(blob []byte) error {
	return c.newOriginal().decode(blob)
}

// Distance returns the distance that a query for a reports for b. It is the squared Euclidean
// distance for L2, and one minus the similarity for IP and COSINE. A zero vector has the COSINE
// distance 1 to every vector. The result is rounded to a float32 unless the elements are FLOAT64.
func (c Config) Distance(a, b []byte) (float64, error) {
	x, y := c.newOriginal(), c.newOriginal()
	if err := cmp.Or(x.decode(a), y.decode(b)); err != nil {
		return 0, err
	}
	return x.distance(y, c.Metric), nil
}

// Estimate returns the approximate Bytes of an index of n distinct vectors.
func (c Config) Estimate(n int) int64 {
	c = c.withDefaults()
	each := headerSize + c.codeSize() + memberSize + 6 // a hash bucket takes 4 to 8 bytes per node
	if c.Algorithm.HasGraph() {
		each += listSize(2*c.M) + listSize(c.M)/(c.M-1)
	}
	return int64(n) * int64(each)
}

func (c Config) withDefaults() Config {
	c.M = max(cmp.Or(c.M, defaultM), 2)
	c.EFConstruction = max(cmp.Or(c.EFConstruction, defaultEFConstruction), c.M)
	c.EFRuntime = max(cmp.Or(c.EFRuntime, defaultEFRuntime), 1)
	c.Epsilon = cmp.Or(c.Epsilon, defaultEpsilon)
	return c
}

// original is a vector at full precision.
type original struct {
	elements []float64 // padded with zeros to a multiple of block
	norm     float64   // squared
	kind     schema.ElementType
	dim      int
}

func (c Config) newOriginal() *original {
	return &original{elements: make([]float64, roundUp(c.Dim, block)), kind: c.Type, dim: c.Dim}
}

func (v *original) decode(blob []byte) error {
	if len(blob) != v.dim*v.kind.Size() {
		return ErrSize
	}
	widen(v.elements[:v.dim], blob, v.kind)
	if v.norm = dot(v.elements, v.elements); math.IsNaN(v.norm) || v.norm > maxSquaredNorm {
		return ErrNotFinite
	}
	return nil
}

func (v *original) distance(w *original, metric schema.Metric) (d float64) {
	switch {
	case metric == schema.L2:
		d = squaredDistance(v.elements, w.elements)
	case metric == schema.IP:
		d = 1 - dot(v.elements, w.elements)
	case min(v.norm, w.norm) < minSquaredNorm:
		d = 1
	default:
		// This form yields exactly 0 for equal vectors, and cannot overflow.
		cosine := dot(v.elements, w.elements) / v.norm * (math.Sqrt(v.norm) / math.Sqrt(w.norm))
		d = min(max(1-cosine, 0), 2)
	}
	if v.kind != schema.Float64 {
		d = float64(float32(d))
	}
	return d
}

func roundUp(n, multiple int) int { return (n + multiple - 1) / multiple * multiple }
