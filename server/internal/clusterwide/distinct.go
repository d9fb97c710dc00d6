package clusterwide

import "slices"

// maxDistinct is the number of names per node up to which Distinct detects duplicates. It bounds
// the cost of INFO, which many clients send whenever they connect.
const maxDistinct = 1024

// Distinct counts names, such as channels, that may be in use on several nodes at once.
type Distinct struct {
	Hashes   []uint64 // by 64-bit FNV-1a, without duplicates
	Unhashed int      // names of nodes that have more than maxDistinct
}

// distinct returns the Distinct for n names. It calls hashes only if n is small.
func distinct(n int, hashes func() []uint64) Distinct {
	if n > maxDistinct {
		return Distinct{Unhashed: n}
	}
	return Distinct{Hashes: hashes()}
}

// Count returns the number of distinct names. It is an upper bound if a node has more than
// maxDistinct.
func (d Distinct) Count() int { return len(d.Hashes) + d.Unhashed }

func (d *Distinct) add(other Distinct) {
	if d.Unhashed += other.Unhashed; len(d.Hashes) == 0 {
		d.Hashes = other.Hashes
	} else if len(other.Hashes) > 0 {
		d.Hashes = slices.Concat(d.Hashes, other.Hashes)
		slices.Sort(d.Hashes)
		d.Hashes = slices.Compact(d.Hashes)
	}
}
