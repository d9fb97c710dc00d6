package bloom

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/libm"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/fsm/wire"
)

// header describes a chain of layers, whose bitmaps follow each other in the array. Items go into the last layer. When
// that is full, a layer with half its error rate is added.
type header struct {
	layers    []layer // not empty
	options   uint32
	expansion uint32 // the ratio of the capacities of successive layers
}

// The options. Filters from old versions of Redis lack the first two.
const (
	exactSize  = 1 // the size of a bitmap is not rounded up to a power of two
	wideHashes = 4 // the hashes have 64 bits instead of 32
	nonScaling = 8
)

// layer is a plain Bloom filter.
type layer struct {
	bytes           int
	count, capacity uint64
	errorRate       float64
	bitsPerItem     float64
	hashes          uint32
	log2Bits        uint8 // if not 0, only the first 2^log2Bits bits are used
}

// No float64 error rate is small enough to need more layers or hashes.
const maxLayers, maxHashes = 1100, 1100

// Redis's approximations of ln 2 and of its square, which determine the sizes.
const ln2, ln2Squared = 0.693147180559945, 0.480453013918201

// newLayer returns an empty layer. ok is false if a parameter is 0, or the bitmap would exceed maxBytes.
func newLayer(capacity uint64, errorRate float64, options uint32, maxBytes int) (l layer, ok bool) {
	if capacity == 0 || errorRate == 0 {
		return l, false
	}
	l = layer{capacity: capacity, errorRate: errorRate, bitsPerItem: -libm.Log(errorRate) / ln2Squared}
	l.hashes = uint32(math.Ceil(ln2 * l.bitsPerItem))
	size := float64(float64(capacity) * l.bitsPerItem)
	if size > 8*float64(maxBytes) {
		return l, false
	}
	n := uint64(size)
	if options&exactSize == 0 {
		l.log2Bits = uint8(bits.Len64(n))
		n = 1 << l.log2Bits
		l.capacity += uint64(math.Floor(float64(n)-size) / l.bitsPerItem)
	}
	l.bytes = int((max(n, 1) + 63) / 64 * 8)
	return l, l.bytes <= maxBytes
}

func (l *layer) free() uint64 { return l.capacity - min(l.count, l.capacity) }

func (l *layer) bits() uint64 { return 8 * uint64(l.bytes) }

// modulus returns the number of bits in use.
func (l *layer) modulus() uint64 {
	if l.log2Bits != 0 {
		return 1 << l.log2Bits
	}
	return l.bits()
}

func (l *layer) valid() bool {
	return l.errorRate > 0 && l.errorRate < 1 && l.bytes > 0 && l.log2Bits < 64 && l.modulus() <= l.bits() &&
		l.hashes > 0 && l.hashes <= maxHashes && float64(l.hashes) == math.Ceil(ln2*l.bitsPerItem)
}

func (h header) last() *layer { return &h.layers[len(h.layers)-1] }

// grown returns h with enough layers for n more items. ok is false if they would exceed the limits.
func (h header) grown(n uint64, maxBytes int) (next header, ok bool) {
	h.layers = slices.Clip(h.layers)
	for size := h.DataLen(); h.options&nonScaling == 0 && n > h.last().free(); {
		last := h.last()
		overflow, capacity := bits.Mul64(last.capacity, uint64(h.expansion))
		l, ok := newLayer(capacity, last.errorRate/2, h.options, maxBytes-size)
		if !ok || overflow != 0 || len(h.layers) == maxLayers {
			return h, false
		}
		n, size = n-last.free(), size+l.bytes
		h.layers = append(h.layers, l)
	}
	return h, true
}

func (h header) count() (n uint64) {
	for i := range h.layers {
		n += h.layers[i].count
	}
	return n
}

// maxProbes returns how many bits the lookup of one item may test.
func (h header) maxProbes() (n int64) {
	for i := range h.layers {
		n += int64(h.layers[i].hashes)
	}
	return n
}

// valid reports whether a decoded header is usable, and has the given number of items.
func (h header) valid(count uint64) bool {
	size := int64(0)
	for i := range h.layers {
		if size += int64(h.layers[i].bytes); !h.layers[i].valid() {
			return false
		}
	}
	return len(h.layers) > 0 && size <= sketch.MaxLargeBytes && h.options&^(exactSize|wideHashes|nonScaling) == 0 && h.count() == count
}

// Type implements sketch.Header.
func (header) Type() keyspace.Type { return TypeID }

// DataLen implements sketch.Header.
func (h header) DataLen() (n int) {
	for i := range h.layers {
		n += h.layers[i].bytes
	}
	return n
}

// LoadCommand implements sketch.Loadable.
func (header) LoadCommand() string { return loadChunk }

// ChunkLen implements sketch.Loadable.
func (h header) ChunkLen(offset int) int { return h.locate(int64(offset)) }

// Size implements sketch.Header.
func (h header) Size() int { return 80 + 48*len(h.layers) }

// Clone implements sketch.Header.
func (h header) Clone() header {
	h.layers = slices.Clone(h.layers)
	return h
}

// Append implements sketch.Header. The form is also the first chunk of BF.SCANDUMP.
func (h header) Append(b []byte) []byte {
	le := binary.LittleEndian
	b = le.AppendUint64(b, h.count())
	for _, n := range []uint32{uint32(len(h.layers)), h.options, h.expansion} {
		b = le.AppendUint32(b, n)
	}
	for _, l := range h.layers {
		for _, n := range []uint64{uint64(l.bytes), l.bits(), l.count, math.Float64bits(l.errorRate), math.Float64bits(l.bitsPerItem)} {
			b = le.AppendUint64(b, n)
		}
		b = append(le.AppendUint64(le.AppendUint32(b, l.hashes), l.capacity), l.log2Bits)
	}
	return b
}

// Parse implements sketch.Header.
func (header) Parse(b []byte) (h header, ok bool) {
	const layerLen = 53
	c := wire.NewCursor(b)
	count, layers := c.Uint64(), c.Uint32()
	h.options, h.expansion = c.Uint32(), c.Uint32()
	if layers > maxLayers || c.Len() != int(layers)*layerLen {
		return h, false
	}
	h.layers = make([]layer, layers)
	for i := range h.layers {
		bytes, size := c.Uint64(), c.Uint64()
		c.Require(bytes <= sketch.MaxLargeBytes && size == 8*bytes)
		h.layers[i] = layer{
			bytes: int(bytes), count: c.Uint64(),
			errorRate: math.Float64frombits(c.Uint64()), bitsPerItem: math.Float64frombits(c.Uint64()),
			hashes: c.Uint32(), capacity: c.Uint64(), log2Bits: c.Byte(),
		}
	}
	return h, c.End() == nil && h.valid(count)
}
