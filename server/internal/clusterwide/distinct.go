package clusterwide

import (
	"hash/fnv"
	"slices"
)

// maxDistinct is the number of names per node up to which Distinct detects duplicates. It bounds
// the cost of INFO, which many clients send whenever they connect.
const maxDistinct = 1024

// Distinct counts names, such as channels, that may be in use on several nodes at once.
type Distinct struct {
	Hashes   []uint64
	Unhashed int // names of nodes that have more than maxDistinct
}

// distinct returns the Distinct for n names. It calls names only if n is small.
func distinct(n int, names func() []string) (d Distinct) {
	if n > maxDistinct {
		return Distinct{Unhashed: n}
	}
	for _, name := range names() {
		h := fnv.New64a()
		h.Write([]byte(name))
		d.Hashes = append(d.Hashes, h.Sum64())
	}
	return d
}

func distinctOf(names []string) Distinct {
	return distinct(len(names), func() []string { return names })
}

// Count returns the number of distinct names. It is an upper bound if a node has more than
// maxDistinct.
func (d Distinct) Count() int { return len(d.Hashes) + d.Unhashed }

func (d *Distinct) add(other Distinct) {
	d.Hashes = slices.Concat(d.Hashes, other.Hashes)
	slices.Sort(d.Hashes)
	d.Hashes, d.Unhashed = slices.Compact(d.Hashes), d.Unhashed+other.Unhashed
}
