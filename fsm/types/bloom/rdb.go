package bloom

import (
	"math"

	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/paged"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
)

// The versions of the RDB form that added fields.
const withBits, withOptions, withExpansion = 1, 2, 4

// Module implements sketch.Header.
func (header) Module() rdb.ModuleType {
	return rdb.ModuleType{Name: "MBbloom--", Version: withExpansion}
}

// Digest implements sketch.Header.
func (h header) Digest(d *datatype.Digest, data *paged.Array) {
	sketch.Mix(d, h.Append(nil), data, data.Len())
}

// Save implements sketch.Header.
func (h header) Save(w rdb.ModuleWriter, data *paged.Array) {
	w.Uint(h.count())
	w.Uint(uint64(len(h.layers)))
	w.Uint(uint64(h.options))
	w.Uint(uint64(h.expansion))
	offset := 0
	for _, l := range h.layers {
		w.Uint(l.capacity)
		w.Double(l.errorRate)
		w.Uint(uint64(l.hashes))
		w.Double(l.bitsPerItem)
		w.Uint(l.bits())
		w.Uint(uint64(l.log2Bits))
		w.Parts(data.Slices(offset, offset+l.bytes))
		w.Uint(l.count)
		offset += l.bytes
	}
}

// restore implements datatype.Type.Restore. Before 2.2, RedisBloom stored 0 for the number of bits of a layer, and its
// later releases keep that 0. Older cluster versions reject it.
func restore(t *keyspace.Txn, o *rdb.Object) datatype.Restorer {
	return sketch.Type(nil, func(r rdb.ModuleReader, version int) *sketch.Value[header] {
		return decode(r, version, t.ClusterVersion >= feature.FilterSettings)
	}).Restore(t, o)
}

// decode is a sketch.Decoder once impliedBits is given.
func decode(r rdb.ModuleReader, version int, impliedBits bool) *sketch.Value[header] {
	count, layers, options, expansion := r.Uint(), r.Uint(), uint64(0), uint64(defaultExpansion)
	if version >= withOptions {
		options = r.Uint()
	}
	if version >= withExpansion {
		expansion = r.Uint()
	}
	if version < withBits || layers > maxLayers || options|expansion > math.MaxUint32 {
		return nil
	}
	f := &sketch.Value[header]{Head: header{layers: make([]layer, layers), options: uint32(options), expansion: uint32(expansion)}}
	for i := range f.Head.layers {
		capacity, errorRate, hashes, bitsPerItem := r.Uint(), r.Double(), r.Uint(), r.Double()
		bits, log2Bits, bitmap := r.Uint(), r.Uint(), r.Bytes()
		if bits == 0 && log2Bits != 0 && impliedBits {
			bits = 8 * uint64(len(bitmap))
		}
		offset := f.Data.Len()
		if hashes > maxHashes || log2Bits > 63 || bits != 8*uint64(len(bitmap)) || len(bitmap) > sketch.MaxLargeBytes-offset {
			return nil
		}
		f.Head.layers[i] = layer{
			bytes: len(bitmap), count: r.Uint(), capacity: capacity, errorRate: errorRate, bitsPerItem: bitsPerItem,
			hashes: uint32(hashes), log2Bits: uint8(log2Bits),
		}
		f.Data.Resize(offset + len(bitmap))
		f.Data.Write(offset, bitmap)
	}
	if !f.Head.valid(count) {
		return nil
	}
	return f
}
