package vector

import (
	"math"
	"unsafe"

	"github.com/zeebo/xxh3"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

const (
	// maxWideDim is the largest dimension whose codes are float32. Such codes are no larger than a
	// node's links, and few dimensions need more than 256 values each to tell vectors apart.
	maxWideDim = 32
	// minScale keeps the product of two scales from underflowing.
	minScale = 1e-140
	// deviations is how many standard deviations of the quantization noise a graph search allows for.
	deviations = 3
)

// record is the header of a node. The code follows it in memory, and scale times the code approximates
// the vector, which is normalized for COSINE.
type record struct {
	norm  float64 // squared, of the approximation
	noise float32 // bounds the approximation's distance from each member, in units of scale; guarded by Index.mu
	first uint32  // the first member, or none; guarded by Index.mu
	next  uint32  // in the hash bucket or the free list; guarded by Index.mu
	_     uint32
	scale float64
}

const headerSize = int(unsafe.Sizeof(record{}))

func (r *record) code() unsafe.Pointer { return unsafe.Add(unsafe.Pointer(r), headerSize) }

func (c Config) codeSize() int {
	if c.Dim <= maxWideDim {
		return roundUp(4*c.Dim, block)
	}
	return roundUp(c.Dim, block)
}

// codec makes and compares the records of one index.
type codec struct {
	metric schema.Metric
	size   int  // of a code, in bytes
	wide   bool // the elements are float32 instead of int8
	// likely is the share of the worst-case error that independent rounding errors rarely exceed.
	likely float64
}

func newCodec(c Config) *codec {
	return &codec{metric: c.Metric, size: c.codeSize(), wide: c.Dim <= maxWideDim, likely: min(1, deviations/math.Sqrt(float64(c.Dim)))}
}

func (c *codec) newRecord() *record {
	return (*record)(unsafe.Pointer(&make([]uint64, (headerSize+c.size)/8)[0]))
}

// content returns the scale and the code, which identify a node.
func (c *codec) content(r *record) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(&r.scale)), 8+c.size)
}

func (c *codec) hash(r *record) uint64 { return xxh3.Hash(c.content(r)) }

func (c *codec) encode(r *record, v *original) {
	unit := 1.0
	if c.metric == schema.Cosine {
		if v.norm < minSquaredNorm { // acts as a unit vector that is orthogonal to all others
			clear(c.content(r))
			r.norm, r.noise = 1, 0
			return
		}
		unit = 1 / math.Sqrt(v.norm)
	}
	// The scale is rounded up to 8 bits, so that vectors that differ only by noise share a node.
	const dropped = 1<<44 - 1
	r.scale = math.Float64frombits((math.Float64bits(max(maxAbs(v.elements)*unit/127, minScale)) + dropped) &^ dropped)
	factor := unit / r.scale
	var squaredError float64
	if c.wide {
		code := unsafe.Slice((*float32)(r.code()), c.size/4)
		for i := range code {
			exact := v.elements[i] * factor
			code[i] = float32(exact)
			squaredError += (exact - float64(code[i])) * (exact - float64(code[i]))
		}
	} else {
		squaredError = quantize(unsafe.Slice((*int8)(r.code()), c.size), v.elements, factor)
	}
	r.noise = float32(math.Sqrt(squaredError)*(1+1e-6) + 1e-9) // the excess covers the rounding of this arithmetic
	r.norm = r.scale * r.scale * dotCodes(r.code(), r.code(), c.size, c.wide)
}

// gap orders pairs of records like their distance: it is the negated inner product for IP, and the
// squared Euclidean distance otherwise.
func (c *codec) gap(a, b *record) float64 {
	product := a.scale * b.scale * dotCodes(a.code(), b.code(), c.size, c.wide)
	if c.metric == schema.IP {
		return -product
	}
	return a.norm + b.norm - 2*product
}

// distance converts a gap to the metric's units.
func (c *codec) distance(gap float64) float64 {
	switch c.metric {
	case schema.IP:
		return 1 + gap
	case schema.Cosine:
		return gap / 2
	}
	return gap
}

// lowerBound returns a lower bound on the reported distance between the originals of a and b. It is
// certain if share is 1, and nearly certain if share is c.likely.
func (c *codec) lowerBound(a, b *record, gap, share float64) float64 {
	const rounding = 1e-13 // relative, of sums of float64
	errA, errB := float64(a.noise)*a.scale, float64(b.noise)*b.scale
	if c.metric == schema.IP {
		normA, normB := math.Sqrt(a.norm), math.Sqrt(b.norm)
		gap -= share*(normA*errB+normB*errA+errA*errB) + rounding*normA*normB
	} else {
		gap -= rounding * (a.norm + b.norm)
		err := errA + errB
		if gap <= err*err {
			return 0
		}
		gap -= 2*share*err*math.Sqrt(gap) + (1-2*share)*err*err
	}
	d := c.distance(gap)
	if math.Abs(d) < 0x1p-126 || d < -math.MaxFloat32 {
		return min(d, float64(float32(d)))
	}
	return d - math.Abs(d)*0x1p-23 // the distance may be rounded to a float32
}
