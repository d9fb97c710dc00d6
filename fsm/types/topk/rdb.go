package topk

import (
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/internal/base/paged"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// The RDB form holds the heap as Redis's structs on a 64-bit machine, followed by the items as C strings:
//
//	fingerprint:4 length:4 pointer:8 count:4 padding:4
const (
	recordLen = 24
	lengthAt  = 4
	pointerAt = 8
	countAt   = 16
)

// Module implements sketch.Header.
func (header) Module() rdb.ModuleType { return rdb.ModuleType{Name: "TopK-TYPE"} }

// Digest implements sketch.Header. It does not depend on the places of the items.
func (h header) Digest(d *datatype.Digest, data *paged.Array) {
	r := ranking{Head: h, Data: *data}
	h.arena, h.used = 0, 0
	sketch.Mix(d, h.Append(nil), data, h.heapStart())
	var b []byte
	for i := range h.k {
		s := r.slot(i)
		b = r.appendCString(appendRecord(b[:0], s), s)
		d.Mix(b)
	}
}

// Save implements sketch.Header.
func (h header) Save(w rdb.ModuleWriter, data *paged.Array) {
	r := ranking{Head: h, Data: *data}
	w.Uint(uint64(h.k))
	w.Uint(uint64(h.width))
	w.Uint(uint64(h.depth))
	w.Double(h.decay)
	w.Parts(data.Slices(0, h.heapStart()))
	b := make([]byte, 0, recordLen*h.k)
	for i := range h.k {
		b = appendRecord(b, r.slot(i))
	}
	w.Parts([][]byte{b})
	for i := range h.k {
		b = r.appendCString(b[:0], r.slot(i))
		w.Bytes(b)
	}
}

func appendRecord(b []byte, s slot) []byte {
	le := binary.LittleEndian
	b = le.AppendUint32(le.AppendUint32(b, s.fingerprint), uint32(s.size))
	return le.AppendUint64(le.AppendUint64(b, 0), uint64(s.count))
}

// appendCString appends an item and its terminator. A lone terminator stands for a vacant slot, so the empty item gets
// two.
func (r *ranking) appendCString(b []byte, s slot) []byte {
	if s.occupied && s.size == 0 {
		b = append(b, 0)
	}
	return append(r.appendItem(b, s), 0)
}

// decode implements sketch.Decoder.
func decode(r rdb.ModuleReader, _ int) *sketch.Value[header] {
	h, ok := newHeader(r.Uint(), r.Uint(), r.Uint(), r.Double())
	buckets, records := r.Bytes(), r.Bytes()
	if !ok || len(buckets) != h.heapStart() || len(records) != recordLen*h.k {
		return nil
	}
	value := sketch.New(h)
	value.Data.Write(0, buckets)
	var items []byte
	le, i := binary.LittleEndian, 0
	for record := range slices.Chunk(records, recordLen) {
		text := r.Bytes()
		if len(text) == 0 {
			return nil
		}
		s := slot{tally: tally{le.Uint32(record), le.Uint32(record[countAt:])}, start: len(items)}
		s.size = int(min(uint64(le.Uint32(record[lengthAt:])), uint64(len(text)-1))) // Redis saves an item only up to a NUL
		s.occupied = len(text) > 1 || s.count > 0 || le.Uint64(record[pointerAt:]) != 0
		(*ranking)(value).setSlot(i, s)
		items, i = bigcopy.Append(items, text[:s.size]), i+1
	}
	if len(items) > h.maxArena() {
		return nil
	}
	value.Head.arena, value.Head.used = len(items), len(items)
	value.Data.Resize(value.Head.DataLen())
	value.Data.Write(h.arenaStart(), items)
	return value
}
