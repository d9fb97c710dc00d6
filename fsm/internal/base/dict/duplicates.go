package dict

import (
	"math/bits"
	"slices"
)

// duplicateWindow is the number of hashes compared at once. It caps memory at 12 MiB and the false
// positive rate per window at 2e-8.
const duplicateWindow = 1 << 19

// Duplicates detects repeated members by their 64-bit hashes, without storing the members. It finds
// repeats only within each window of duplicateWindow hashes. The zero value is ready to use.
type Duplicates struct {
	hashes []uint64
	table  []uint64 // reused across windows
	found  bool
}

// Add records a member's hash.
func (d *Duplicates) Add(hash uint64) {
	switch n := len(d.hashes); n {
	case duplicateWindow:
		d.compare()
	case cap(d.hashes):
		d.hashes = append(make([]uint64, 0, max(2*n, 64)), d.hashes...)
	}
	d.hashes = append(d.hashes, hash|1) // 0 marks an empty slot
}

// Done reports whether a hash was added twice, and resets d.
func (d *Duplicates) Done() (found bool) {
	d.compare()
	found, d.found = d.found, false
	return found
}

// compare inserts the window's hashes into an open-addressing table that is at most half full.
// Batching the inserts lets their cache misses overlap.
func (d *Duplicates) compare() {
	if len(d.hashes) == 0 {
		return
	}
	size := 1 << bits.Len(uint(2*len(d.hashes)-1))
	d.table = slices.Grow(d.table[:0], size)[:size]
	clear(d.table)
	for _, h := range d.hashes {
		i := int(h>>1) & (size - 1)
		for d.table[i] != 0 && d.table[i] != h {
			i = (i + 1) & (size - 1)
		}
		d.found = d.found || d.table[i] == h
		d.table[i] = h
	}
	d.hashes = d.hashes[:0]
}
