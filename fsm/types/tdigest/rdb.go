package tdigest

import (
	"math"

	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/internal/base/paged"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/rdb"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
)

// The RDB form has counts of unmerged centroids, but holds only merged ones.

// Module implements sketch.Header.
func (header) Module() rdb.ModuleType { return rdb.ModuleType{Name: "TDIS-TYPE"} }

// Digest implements sketch.Header.
func (h header) Digest(d *datatype.Digest, data *paged.Array) {
	h, list := h.compressed(data)
	h.merged, h.unmerged, h.mergedWeight, h.unmergedWeight = len(list), 0, 0, 0
	b := h.Append(nil)
	for _, c := range list {
		c.weight = int64(min(float64(c.weight), maxWeight))
		b = c.append(b)
	}
	d.Mix(b)
}

// Save implements sketch.Header.
func (h header) Save(w rdb.ModuleWriter, data *paged.Array) {
	h, list := h.compressed(data)
	for _, x := range []float64{float64(h.compression), h.min, h.max} {
		w.Double(x)
	}
	for _, n := range []uint64{uint64(h.capacity()), uint64(len(list)), 0, h.compressions} {
		w.Uint(n)
	}
	w.Double(float64(h.weight()))
	w.Double(0)
	for _, c := range list {
		w.Double(c.mean)
	}
	for _, c := range list {
		w.Double(float64(c.weight))
	}
}

// decodeCompression reads the first field, and returns the header of an empty digest.
func decodeCompression(r rdb.ModuleReader) (h header, ok bool) {
	compression := r.Double()
	if !(compression >= 1 && compression <= maxCompression) || compression != math.Floor(compression) {
		return h, false
	}
	return newHeader(int(compression)), true
}

// decode implements sketch.Decoder.
func decode(r rdb.ModuleReader, _ int) *sketch.Value[header] {
	h, ok := decodeCompression(r)
	h.min, h.max = r.Double(), r.Double()
	capacity, merged, unmerged := r.Uint(), r.Uint(), r.Uint()
	h.compressions = r.Uint()
	r.Double() // the total weights follow from the centroids
	r.Double()
	if !ok || capacity != uint64(h.capacity()) || merged > capacity {
		return nil
	}
	list, ok := decodeCentroids(r, int(merged))
	h.merged = len(list)
	for _, c := range list {
		h.mergedWeight += c.weight
		ok = ok && h.mergedWeight > 0
	}
	if merged == 0 && unmerged == 1 { // Redis never merges a lone observation, and saves it only as min and max
		list, h.unmerged, h.unmergedWeight = []centroid{{h.min, 1}}, 1, 1
	}
	if !ok || !h.valid() {
		return nil
	}
	value := sketch.New(h)
	(*digest)(value).store(list)
	return value
}

// decodeCentroids reads n means and then n weights. It drops centroids without weight, which Redis creates when it loads
// a lone observation.
func decodeCentroids(r rdb.ModuleReader, n int) (list []centroid, ok bool) {
	for ; n > 0 && r.OK(); n-- {
		list = append(list, centroid{mean: r.Double()})
	}
	kept := list[:0]
	for _, c := range list {
		weight := r.Double()
		if !finite(c.mean) || !(weight >= 0 && weight < math.MaxInt64) {
			return nil, false
		}
		if c.weight = int64(weight); c.weight > 0 {
			kept = append(kept, c)
		}
	}
	return kept, true
}

// estimateRestore implements datatype.Type.Estimate. The size depends on the compression, not on the payload's length.
func estimateRestore(_ *keyspace.View, o *rdb.Object) datatype.Estimate {
	h, ok := decodeCompression(o.Module.Reader(nil))
	if !ok {
		return datatype.Estimate{}
	}
	_, fields := o.Module.UnpackedLen()
	size := sketch.SizeOf(h)
	return datatype.Estimate{Steps: 20 + 2*fields, Min: size, Max: size, Typical: int(size)}
}
