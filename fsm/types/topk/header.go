package topk

import (
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/fsm/wire"
)

// header describes an array of three regions:
//
//	buckets  depth rows of width tallies
//	heap     k slots, each a tally and the place of its item; a min-heap by count
//	arena    the items, with gaps where items were expelled
type header struct {
	k, width, depth int
	decay           float64
	arena, used     int // the length of the arena, and of its part that has been filled
}

const (
	tallyLen = 8
	slotLen  = 16
	// maxSlotLen bounds what a slot takes in the RDB form, apart from its item.
	maxSlotLen = 40
)

// newHeader reports false if a parameter is out of range, or the sketch is too large.
func newHeader(k, width, depth uint64, decay float64) (h header, ok bool) {
	h = header{k: int(k), width: int(width), depth: int(depth), decay: decay}
	return h, min(k, width, depth) > 0 && k <= sketch.MaxBytes/maxSlotLen && width <= sketch.MaxBytes/tallyLen/depth &&
		decay > 0 && decay <= 1 && h.maxArena() >= 0
}

func (h header) heapStart() int { return tallyLen * h.width * h.depth }

func (h header) arenaStart() int { return h.heapStart() + slotLen*h.k }

func (h header) maxArena() int { return sketch.MaxBytes - h.heapStart() - maxSlotLen*h.k }

// arenaFor returns the length of an arena for items of n bytes. Its free part amortizes the next repacking.
func (h header) arenaFor(n int) int { return n + n/2 + h.k }

// Type implements sketch.Header.
func (header) Type() keyspace.Type { return TypeID }

// DataLen implements sketch.Header.
func (h header) DataLen() int { return h.arenaStart() + h.arena }

// Size implements sketch.Header.
func (header) Size() int { return 96 }

// Clone implements sketch.Header.
func (h header) Clone() header { return h }

// Append implements sketch.Header.
func (h header) Append(b []byte) []byte {
	for _, n := range []int{h.arena, h.used, h.k, h.width, h.depth} {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return binary.LittleEndian.AppendUint64(b, math.Float64bits(h.decay))
}

// Parse implements sketch.Header.
func (header) Parse(b []byte) (header, bool) {
	c := wire.NewCursor(b)
	arena, used := c.Uvarint(), c.Uvarint()
	h, ok := newHeader(c.Uvarint(), c.Uvarint(), c.Uvarint(), math.Float64frombits(c.Uint64()))
	h.arena, h.used = int(arena), int(used)
	return h, ok && c.End() == nil && used <= arena && arena <= uint64(h.maxArena())
}
