package cuckoo

import (
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/internal/base/paged"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
)

// withParameters is the first version of the RDB form that does not imply the default parameters.
const withParameters = 4

// Module implements sketch.Header.
func (header) Module() rdb.ModuleType {
	return rdb.ModuleType{Name: "MBbloomCF", Version: withParameters}
}

// Digest implements sketch.Header.
func (h header) Digest(d *datatype.Digest, data *paged.Array) {
	sketch.Mix(d, h.Append(nil), data, data.Len())
}

// Save implements sketch.Header.
func (h header) Save(w rdb.ModuleWriter, data *paged.Array) {
	for _, n := range []uint64{
		uint64(h.tables), uint64(h.buckets), h.items, h.deletes, uint64(h.bucketSize), uint64(h.maxEvictions), uint64(h.expansion),
	} {
		w.Uint(n)
	}
	for t := range h.oldestFirst {
		w.Uint(uint64(t.buckets))
		w.Parts(data.Slices(t.start, h.end(t)))
	}
}

// decode implements sketch.Decoder.
func decode(r rdb.ModuleReader, version int) *sketch.Value[header] {
	s := defaults.stored
	s.tables, s.buckets, s.items = r.Uint(), r.Uint(), r.Uint()
	if version >= withParameters {
		s.deletes, s.bucketSize, s.maxEvictions, s.expansion = r.Uint(), r.Uint(), r.Uint(), r.Uint()
	}
	h, ok := s.header()
	if !ok {
		return nil
	}
	f := &sketch.Value[header]{Head: h}
	for t := range h.oldestFirst {
		if version >= withParameters && r.Uint() != uint64(t.buckets) {
			return nil
		}
		slots := r.Bytes()
		if t.start+len(slots) != h.end(t) {
			return nil
		}
		if t.start == 0 {
			f.Data.Resize(h.DataLen())
		}
		f.Data.Write(t.start, slots)
	}
	return f
}
