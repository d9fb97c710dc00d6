package tdigest

import (
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/wire"
)

// header describes an array of centroids: first the merged ones in ascending order, then those added since.
type header struct {
	compression                  int
	merged, unmerged             int
	mergedWeight, unmergedWeight int64
	compressions                 uint64
	min, max                     float64
}

const (
	// maxCompression bounds the work of a read, which sorts the centroids.
	maxCompression = 100_000
	// maxWeight limits the observations. It leaves a margin for the rounding of weights in the RDB form.
	maxWeight   = 1 << 62
	centroidLen = 16
)

func newHeader(compression int) header {
	return header{compression: compression, min: math.MaxFloat64, max: -math.MaxFloat64}
}

// capacity returns the number of centroids that the array holds.
func (h header) capacity() int { return 6*h.compression + 10 }

func (h header) centroids() int { return h.merged + h.unmerged }

func (h header) weight() int64 { return h.mergedWeight + h.unmergedWeight }

func (h header) valid() bool {
	return h.compression >= 1 && h.compression <= maxCompression && h.centroids() <= h.capacity() &&
		h.mergedWeight >= int64(h.merged) && h.unmergedWeight >= int64(h.unmerged) && h.weight() >= 0 &&
		(h.weight() == 0) == (h.centroids() == 0) && finite(h.min) && finite(h.max)
}

func finite(x float64) bool { return math.Abs(x) <= math.MaxFloat64 }

// Type implements sketch.Header.
func (header) Type() keyspace.Type { return TypeID }

// DataLen implements sketch.Header.
func (h header) DataLen() int { return centroidLen * h.capacity() }

// Size implements sketch.Header.
func (header) Size() int { return 112 }

// Clone implements sketch.Header.
func (h header) Clone() header { return h }

// Append implements sketch.Header.
func (h header) Append(b []byte) []byte {
	for _, n := range []int{h.compression, h.merged, h.unmerged} {
		b = binary.LittleEndian.AppendUint32(b, uint32(n))
	}
	for _, n := range []uint64{uint64(h.mergedWeight), uint64(h.unmergedWeight), h.compressions, math.Float64bits(h.min), math.Float64bits(h.max)} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return b
}

// Parse implements sketch.Header.
func (header) Parse(b []byte) (header, bool) {
	c := wire.NewCursor(b)
	count := func() int { return int(min(c.Uint32(), 1<<29)) }
	h := header{
		compression: count(), merged: count(), unmerged: count(),
		mergedWeight: int64(c.Uint64()), unmergedWeight: int64(c.Uint64()), compressions: c.Uint64(),
		min: math.Float64frombits(c.Uint64()), max: math.Float64frombits(c.Uint64()),
	}
	return h, c.End() == nil && h.valid()
}
