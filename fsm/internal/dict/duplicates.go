package dict

import (
	"math/bits"
	"slices"
)

// duplicateWindow is how many hashes Duplicates compares with each other. It bounds the memory at
// 12 MiB, and the chance that two different members of a window count as equal at 2e-8.
const duplicateWindow = 1 << 19

// Duplicates finds repeated members by their 64-bit hashes, without keeping the members. It compares
// each run of duplicateWindow hashes on its own. The zero value is ready for use.
type Duplicates struct {
	hashes []uint64
	table  []uint64 // kept for the next window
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
	d.hashes = append(d.hashes, hash|1) // 0 marks a free slot of the table
}

// Done reports whether a hash was added twice, and resets d.
func (d *Duplicates) Done() (found bool) {
	d.compare()
	found, d.found = d.found, false
	return found
}

// compare inserts the window's hashes into an open-addressing table that is at most half full. In
// one loop their cache misses overlap.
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
