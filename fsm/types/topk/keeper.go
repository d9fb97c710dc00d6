package topk

import (
	"math"

	"github.com/raftkv/raftkv/fsm/command"
	"github.com/raftkv/raftkv/fsm/internal/base/murmur"
	"github.com/raftkv/raftkv/fsm/internal/base/prng"
	"github.com/raftkv/raftkv/fsm/keyspace"
)

func fingerprintOf(item []byte) uint32 { return murmur.Sum32(item, 1919) }

// bucket returns the offset of an item's tally in a row.
func (h header) bucket(item []byte, row int) int {
	return tallyLen * (row*h.width + int(murmur.Sum32(item, uint32(row))%uint32(h.width)))
}

// rowSteps is the price of visiting an item's buckets.
func (h header) rowSteps(item []byte) int64 {
	return int64(h.depth+1) * int64(1+command.HashSteps(item))
}

// findSteps is the price of searching the heap.
func (h header) findSteps() int64 { return int64(1 + h.k/16) }

// trialsPerStep is the number of random draws that take one step.
const trialsPerStep = 2

// count returns the estimated count of an item. For an item in the heap, it ignores buckets that have decayed below the
// heap's minimum.
func (r *ranking) count(item []byte) (n uint32) {
	fingerprint := fingerprintOf(item)
	for row := range r.Head.depth {
		if t := r.tally(r.Head.bucket(item, row)); t.fingerprint == fingerprint {
			n = max(n, t.count)
		}
	}
	if n < r.countAt(0) && r.find(item, fingerprint) >= 0 {
		return 0
	}
	return n
}

// keeper adds the items of one call.
type keeper struct {
	*ranking
	view   *keyspace.View
	random *prng.Source // nil until an outcome has depended on chance
	buf    []byte
}

// add counts n occurrences of an item. If that expels another item from the heap, it returns that item, which is valid
// until the next call.
func (k *keeper) add(item []byte, n uint32) (expelled []byte, ok bool) {
	k.view.Spend(int(k.Head.rowSteps(item)))
	own := tally{fingerprint: fingerprintOf(item)}
	for row := range k.Head.depth {
		at := k.Head.bucket(item, row)
		t := k.contest(k.tally(at), tally{own.fingerprint, n})
		if k.setTally(at, t); t.fingerprint == own.fingerprint {
			own.count = max(own.count, t.count)
		}
	}
	if own.count < k.countAt(0) {
		return nil, false
	}
	k.view.Spend(int(k.Head.findSteps()) + command.LookupSteps)
	if i := k.find(item, own.fingerprint); i >= 0 {
		s := k.slot(i)
		s.tally = own
		k.sink(i, s)
		return nil, false
	}
	lowest := k.slot(0)
	k.buf = k.appendItem(k.buf[:0], lowest)
	if len(item) > k.Head.arena-k.Head.used {
		k.view.Spend(k.Head.k + command.CopySteps(k.Head.used))
		k.setSlot(0, slot{})
		k.repack(len(item))
	}
	k.view.Spend(command.CopySteps(len(item) + lowest.size))
	k.sink(0, k.store(item, own))
	return k.buf, lowest.occupied
}

// contest returns a bucket's tally after the occurrences in arriving. Each occurrence of another item decrements the
// count with probability decay^count, and the occurrence that empties the bucket takes it over.
func (k *keeper) contest(held, arriving tally) tally {
	const negligible = 0x1p-53
	switch {
	case held.count == 0:
		return arriving
	case held.fingerprint == arriving.fingerprint:
		held.count += min(arriving.count, math.MaxUint32-held.count)
		return held
	}
	p := power(k.Head.decay, held.count)
	if p < negligible {
		return held
	}
	k.view.Spend(1 + int(arriving.count/trialsPerStep))
	for ; arriving.count > 0; arriving.count-- {
		if k.Head.decay < 1 && k.draw() >= p {
			continue
		}
		if held.count--; held.count == 0 {
			return arriving
		}
		p /= k.Head.decay
	}
	return held
}

// draw returns a uniform number in [0, 1).
func (k *keeper) draw() float64 {
	if k.random == nil {
		k.random = k.view.Rand()
	}
	return float64(k.random.Uint64()>>11) * 0x1p-53
}

// power returns x^n. It only multiplies, which rounds alike on every CPU.
func power(x float64, n uint32) float64 {
	result := 1.0
	for ; n > 0; n, x = n/2, x*x {
		if n%2 == 1 {
			result *= x
		}
	}
	return result
}
