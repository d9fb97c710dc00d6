package dict

import "slices"

// duplicateWindow is how many hashes Duplicates compares with each other. It bounds the memory at
// 8 MiB, and the chance that two different members of a window have the same hash at 3e-8.
const duplicateWindow = 1 << 20

// Duplicates finds repeated members by their 64-bit hashes, without keeping the members. It compares
// each run of duplicateWindow hashes on its own, and is fastest if they ascend. The zero value is
// ready for use.
type Duplicates struct {
	hashes []uint64
	found  bool
}

// Add records a member's hash.
func (d *Duplicates) Add(hash uint64) {
	if len(d.hashes) == duplicateWindow {
		d.compare()
	}
	d.hashes = append(d.hashes, hash)
}

// Done reports whether a hash was added twice, and resets d.
func (d *Duplicates) Done() (found bool) {
	d.compare()
	found, d.found = d.found, false
	return found
}

func (d *Duplicates) compare() {
	slices.Sort(d.hashes)
	d.found = d.found || len(slices.Compact(d.hashes)) < len(d.hashes)
	d.hashes = d.hashes[:0]
}
