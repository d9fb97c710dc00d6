package bloom

import (
	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/murmur"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/types/internal/sketch"
)

// filter is a scalable Bloom filter.
type filter sketch.Value[header]

// probe yields the bits of an item by double hashing: start, start+step, and so on.
type probe struct{ start, step uint64 }

func (f *filter) probeOf(v *keyspace.View, item []byte) probe {
	v.Spend(1 + 2*command.HashSteps(item))
	if f.Head.options&wideHashes == 0 {
		start := murmur.Sum32(item, 0x9747b28c)
		return probe{uint64(start), uint64(murmur.Sum32(item, start))}
	}
	start := murmur.Sum64(item, 0xc6a4a7935bd1e995)
	return probe{start, murmur.Sum64(item, start)}
}

// contains reports whether any layer has all the bits of p.
func (f *filter) contains(v *keyspace.View, p probe) (found bool) {
	offset, tested := f.Data.Len(), 0
	for i := len(f.Head.layers) - 1; i >= 0 && !found; i-- {
		l := &f.Head.layers[i]
		offset, found = offset-l.bytes, true
		for n, hash, modulus := l.hashes, p.start, l.modulus(); n > 0 && found; n, hash = n-1, hash+p.step {
			bit := hash % modulus
			found = f.Data.Byte(offset+int(bit/8))>>(bit%8)&1 != 0
			tested++
		}
	}
	v.Spend(tested)
	return found
}

// add adds an item that the filter does not contain, and reports whether it fits. For a scaling filter, the caller
// must have checked that it can grow.
func (f *filter) add(v *keyspace.View, p probe) bool {
	if f.Head.last().free() == 0 {
		if f.Head.options&nonScaling != 0 {
			return false
		}
		f.Head, _ = f.Head.grown(1, sketch.LargeLimit(v))
		f.Data.Resize(f.Head.DataLen())
		v.Spend(layerSteps + len(f.Head.layers))
	}
	l := f.Head.last()
	f.setBits(l, p)
	l.count++
	v.Spend(int(l.hashes))
	return true
}

// setBits sets the bits of p in l, which is the last layer. It reads a batch of them before it writes any, so that their
// cache misses overlap.
func (f *filter) setBits(l *layer, p probe) {
	const batch = 16
	first, modulus := 8*uint64(f.Data.Len()-l.bytes), l.modulus()
	for left := int(l.hashes); left > 0; left -= batch {
		var bits [batch]uint64
		var old [batch]byte
		n := min(left, batch)
		for i := range n {
			bits[i], p.start = first+p.start%modulus, p.start+p.step
			old[i] = f.Data.Byte(int(bits[i] / 8))
		}
		for i, bit := range bits[:n] {
			if at, mask := int(bit/8), byte(1)<<(bit%8); old[i]&mask == 0 {
				f.Data.SetByte(at, f.Data.Byte(at)|mask)
			}
		}
	}
}

// layerSteps is the price of computing the parameters of a layer.
const layerSteps = 30

// checkWork returns an error if looking up n items may take too long.
func (h header) checkWork(v *keyspace.View, n int) error {
	return sketch.CheckWork(v, int64(n)*h.maxProbes())
}

// after returns the largest header that adding items can result in.
func (f *filter) after(v *keyspace.View, items [][]byte) (header, error) {
	if err := f.Head.checkWork(v, len(items)); err != nil || uint64(len(items)) <= f.Head.last().free() || f.Head.options&nonScaling != 0 {
		return f.Head, err
	}
	absent := 0
	for _, item := range items {
		if !f.contains(v, f.probeOf(v, item)) {
			absent++
		}
	}
	return f.Head.plan(v, absent, len(items))
}

// plan returns h with layers for the absent ones among a call's items.
func (h header) plan(v *keyspace.View, absent, items int) (header, error) {
	next, ok := h.grown(uint64(absent), sketch.LargeLimit(v))
	if v.Spend(layerSteps * (len(next.layers) - len(h.layers))); !ok {
		return h, errCannotGrow
	}
	return next, next.checkWork(v, items)
}

// locate returns how many bytes of its layer remain from an offset of the array on, or 0 if it is out of range.
func (h header) locate(offset int64) (remaining int) {
	for i := 0; i < len(h.layers) && offset >= 0; i++ {
		if offset -= int64(h.layers[i].bytes); offset < 0 {
			return int(-offset)
		}
	}
	return 0
}
