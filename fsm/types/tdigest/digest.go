package tdigest

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/paged"
	"github.com/raftkv/raftkv/fsm/libm"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
)

// digest is a t-digest.
type digest sketch.Value[header]

// centroid stands for observations with a mean, which is finite.
type centroid struct {
	mean   float64
	weight int64
}

func (c centroid) append(b []byte) []byte {
	le := binary.LittleEndian
	return le.AppendUint64(le.AppendUint64(b, math.Float64bits(c.mean)), uint64(c.weight))
}

// add adds a centroid, and returns the steps that it took. The caller must have checked the total weight.
func (d *digest) add(c centroid) (steps int) {
	h := &d.Head
	if h.centroids() >= h.capacity()-1 {
		steps = d.compress()
	}
	var buf [centroidLen]byte
	d.Data.Write(centroidLen*h.centroids(), c.append(buf[:0]))
	h.unmerged, h.unmergedWeight = h.unmerged+1, h.unmergedWeight+c.weight
	if c.mean < h.min {
		h.min = c.mean
	}
	if c.mean > h.max {
		h.max = c.mean
	}
	return steps + 2
}

// compress merges all centroids, and returns the steps that it took.
func (d *digest) compress() (steps int) {
	steps = d.Head.compressSteps()
	var list []centroid
	d.Head, list = d.Head.compressed(&d.Data)
	d.store(list)
	return steps
}

func (d *digest) store(list []centroid) {
	b := make([]byte, 0, centroidLen*len(list))
	for _, c := range list {
		b = c.append(b)
	}
	d.Data.Write(0, b)
}

// compressSteps is the price of compressed.
func (h header) compressSteps() int {
	if h.settled() {
		return 5 + h.centroids()/2
	}
	return 30 + command.SortSteps(h.centroids())/2
}

// settled reports whether compressing would change nothing.
func (h header) settled() bool {
	return (h.unmerged == 0 || h.weight() == 1) && h.centroids() < h.capacity()-1
}

// compressed returns the header and the centroids after compression, without modifying the array.
func (h header) compressed(data *paged.Array) (header, []centroid) {
	list := make([]centroid, 0, h.centroids())
	for _, span := range data.Spans(0, centroidLen*h.centroids()) {
		for ; len(span) > 0; span = span[centroidLen:] {
			c := centroid{math.Float64frombits(binary.LittleEndian.Uint64(span)), int64(binary.LittleEndian.Uint64(span[8:]))}
			if !finite(c.mean) || c.weight < 1 { // only in a damaged array
				c = centroid{0, 1}
			}
			list = append(list, c)
		}
	}
	if h.settled() {
		return h, list
	}
	slices.SortFunc(list, compare)
	list = fuse(list, float64(h.weight()), float64(h.compression))
	// Above a weight of 2^53, rounding keeps the upper tail from fusing. The free half amortizes the next compression.
	for n := len(list); n > h.capacity()/2; n-- {
		list[n-2].absorb(list[n-1])
		list = list[:n-1]
	}
	h.merged, h.mergedWeight = len(list), h.weight()
	h.unmerged, h.unmergedWeight = 0, 0
	h.compressions++
	return h, list
}

// compare is a total order, so the result of sorting does not depend on the algorithm.
func compare(a, b centroid) int {
	switch {
	case a.mean < b.mean:
		return -1
	case a.mean > b.mean:
		return 1
	}
	return cmp.Or(cmp.Compare(a.weight, b.weight), cmp.Compare(math.Float64bits(a.mean), math.Float64bits(b.mean)))
}

// fuse merges neighbors in place. A centroid at quantile q may have a weight in proportion to q(1-q), so the tails stay
// precise.
func fuse(sorted []centroid, total, compression float64) []centroid {
	scale := compression / (2 * math.Pi * total * libm.Log(total))
	out, before := sorted[:1], 0.0 // before is the weight that precedes the last centroid of out
	for _, c := range sorted[1:] {
		last := &out[len(out)-1]
		weight := float64(last.weight) + float64(c.weight)
		from, to := before/total, (before+weight)/total
		if weight*scale <= min(from*(1-from), to*(1-to)) {
			last.absorb(c)
		} else {
			before += float64(last.weight)
			out = append(out, c)
		}
	}
	return out
}

// absorb merges a centroid whose mean is not lower into c.
func (c *centroid) absorb(next centroid) {
	c.weight += next.weight
	mean := c.mean + (next.mean-c.mean)*float64(next.weight)/float64(c.weight)
	if !finite(mean) { // an intermediate result has overflowed
		share := float64(next.weight) / float64(c.weight)
		mean = min(max(float64(c.mean*(1-share))+float64(next.mean*share), c.mean), next.mean)
	}
	c.mean = mean
}
