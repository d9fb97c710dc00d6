package cuckoo

import (
	"encoding/binary"
	"math"
	"math/bits"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/fsm/wire"
)

// header describes a series of tables, which follow each other in the array. A table is a series of buckets, and a
// bucket a series of one-byte fingerprints, where 0 marks a free slot.
type header struct {
	items, deletes uint64 // deletes counts since the last compaction
	buckets        int    // of the first table; a power of two
	tables         int
	bucketSize     int
	maxEvictions   int
	expansion      int // the ratio of the sizes of successive tables, or 0 for only one

	newest table // derived from the other fields
}

// table is the location of a table in the array.
type table struct{ start, buckets int }

// Redis's limits.
const (
	maxTables     = math.MaxUint16
	maxBucketSize = 255
	maxEvictions  = math.MaxUint16
	maxExpansion  = 32768
)

// stored holds the untrusted fields of a header.
type stored struct{ items, deletes, buckets, tables, bucketSize, maxEvictions, expansion uint64 }

// header validates s.
func (s stored) header() (h header, ok bool) {
	within := func(n, limit uint64) bool { return n >= 1 && n <= limit }
	if !within(s.tables, maxTables) || !within(s.bucketSize, maxBucketSize) || !within(s.maxEvictions, maxEvictions) ||
		s.expansion > maxExpansion || bits.OnesCount64(s.buckets) != 1 || s.buckets > sketch.MaxBytes/s.bucketSize {
		return h, false
	}
	h = header{
		items: s.items, deletes: s.deletes, buckets: int(s.buckets), tables: 1, bucketSize: int(s.bucketSize),
		maxEvictions: int(s.maxEvictions), expansion: int(s.expansion), newest: table{0, int(s.buckets)},
	}
	if h.expansion == 1 { // in constant time
		h.tables, h.newest.start = int(s.tables), int((s.tables-1)*s.buckets*s.bucketSize)
		return h, s.tables*s.buckets*s.bucketSize <= sketch.MaxBytes
	}
	for ok = true; ok && h.tables < int(s.tables); {
		ok = h.grow()
	}
	return h, ok
}

// grow adds a table, and reports whether the limits allow that.
func (h *header) grow() bool {
	size := int64(h.newest.buckets) * int64(h.expansion) * int64(h.bucketSize)
	if size == 0 || h.tables == maxTables || size > int64(sketch.MaxBytes-h.DataLen()) {
		return false
	}
	h.tables, h.newest = h.tables+1, h.after(h.newest)
	return true
}

func (h *header) end(t table) int { return t.start + t.buckets*h.bucketSize }

func (h *header) after(t table) table { return table{h.end(t), t.buckets * h.expansion} }

// before returns the table before t, which must not be the first.
func (h *header) before(t table) table {
	buckets := t.buckets / h.expansion
	return table{t.start - buckets*h.bucketSize, buckets}
}

// oldestFirst yields the tables.
func (h *header) oldestFirst(yield func(table) bool) {
	for t := (table{0, h.buckets}); yield(t) && t != h.newest; {
		t = h.after(t)
	}
}

// newestFirst yields the tables in reverse.
func (h *header) newestFirst(yield func(table) bool) {
	for t := h.newest; yield(t) && t.start > 0; {
		t = h.before(t)
	}
}

// Type implements sketch.Header.
func (header) Type() keyspace.Type { return TypeID }

// DataLen implements sketch.Header.
func (h header) DataLen() int { return h.end(h.newest) }

// Size implements sketch.Header.
func (header) Size() int { return 112 }

// Clone implements sketch.Header.
func (h header) Clone() header { return h }

// Append implements sketch.Header. The form is also the first chunk of CF.SCANDUMP.
func (h header) Append(b []byte) []byte {
	for _, n := range []uint64{h.items, uint64(h.buckets), h.deletes, uint64(h.tables)} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	for _, n := range []int{h.bucketSize, h.maxEvictions, h.expansion} {
		b = binary.LittleEndian.AppendUint16(b, uint16(n))
	}
	return b
}

// headerLen is the length of the output of Append.
const headerLen = 38

// Parse implements sketch.Header.
func (header) Parse(b []byte) (header, bool) {
	if len(b) != headerLen {
		return header{}, false
	}
	c := wire.NewCursor(b)
	short := func() uint64 { return uint64(binary.LittleEndian.Uint16(c.Take(2))) }
	return stored{
		items: c.Uint64(), buckets: c.Uint64(), deletes: c.Uint64(), tables: c.Uint64(),
		bucketSize: short(), maxEvictions: short(), expansion: short(),
	}.header()
}
