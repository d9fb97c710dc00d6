package cms

import (
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/internal/base/murmur"
	"github.com/raftkv/raftkv/fsm/internal/base/paged"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/fsm/wire"
)

// header describes an array of depth rows, each of width 32-bit counters.
type header struct {
	width, depth int
	total        uint64 // the sum of all increments
}

const (
	counterLen = 4
	saturated  = math.MaxUint32
)

// newHeader reports false if a dimension is 0, or the sketch is too large.
func newHeader(width, depth, total uint64) (header, bool) {
	return header{int(width), int(depth), total}, width > 0 && depth > 0 && width <= sketch.MaxBytes/counterLen/depth
}

// counters is a count-min sketch.
type counters = sketch.Value[header]

// offset returns the position of an item's counter in a row.
func (h header) offset(item []byte, row int) int {
	return counterLen * (row*h.width + int(murmur.Sum32(item, uint32(row))%uint32(h.width)))
}

// prepay charges for visiting the counters of every stride-th argument.
func (h header) prepay(v *keyspace.View, items command.Args, stride int) error {
	perRow := int64(0)
	for i := 0; i < len(items); i += stride {
		perRow += int64(1 + command.HashSteps(items[i]))
	}
	steps := perRow * int64(h.depth)
	if err := sketch.CheckWork(v, steps); err != nil {
		return err
	}
	return command.Prepay(v, int(steps))
}

// estimate returns an upper bound on the count of an item.
func estimate(c *counters, item []byte) uint32 {
	lowest := uint32(saturated)
	for row := range c.Head.depth {
		lowest = min(lowest, c.Data.Uint32(c.Head.offset(item, row)))
	}
	return lowest
}

// increment adds n, which must be below 2^63, to the counters of an item. It returns the new estimate.
func increment(c *counters, item []byte, n uint64) uint32 {
	lowest := uint32(saturated)
	for row := range c.Head.depth {
		at := c.Head.offset(item, row)
		sum := uint32(min(uint64(c.Data.Uint32(at))+n, saturated))
		c.Data.SetUint32(at, sum)
		lowest = min(lowest, sum)
	}
	c.Head.total += n
	return lowest
}

// Type implements sketch.Header.
func (header) Type() keyspace.Type { return TypeID }

// Module implements sketch.Header.
func (header) Module() rdb.ModuleType { return rdb.ModuleType{Name: "CMSk-TYPE"} }

// DataLen implements sketch.Header.
func (h header) DataLen() int { return counterLen * h.width * h.depth }

// Size implements sketch.Header.
func (header) Size() int { return 64 }

// Clone implements sketch.Header.
func (h header) Clone() header { return h }

func (h header) fields() []uint64 { return []uint64{uint64(h.width), uint64(h.depth), h.total} }

// Append implements sketch.Header.
func (h header) Append(b []byte) []byte {
	for _, n := range h.fields() {
		b = binary.AppendUvarint(b, n)
	}
	return b
}

// Parse implements sketch.Header.
func (header) Parse(b []byte) (header, bool) {
	c := wire.NewCursor(b)
	h, ok := newHeader(c.Uvarint(), c.Uvarint(), c.Uvarint())
	return h, ok && c.End() == nil
}

// Digest implements sketch.Header.
func (h header) Digest(d *datatype.Digest, data *paged.Array) {
	sketch.Mix(d, h.Append(nil), data, data.Len())
}

// Save implements sketch.Header.
func (h header) Save(w rdb.ModuleWriter, data *paged.Array) {
	for _, n := range h.fields() {
		w.Uint(n)
	}
	w.Parts(data.Slices(0, data.Len()))
}

// decode implements sketch.Decoder.
func decode(r rdb.ModuleReader, _ int) *counters {
	h, ok := newHeader(r.Uint(), r.Uint(), r.Uint())
	data := r.Bytes()
	if !ok || len(data) != h.DataLen() {
		return nil
	}
	c := sketch.New(h)
	c.Data.Write(0, data)
	return c
}
