package schema

import (
	"slices"
	"strconv"
	"strings"
)

// A Drop is an index that was dropped, but whose documents are still being deleted. Its name stays taken.
type Drop struct {
	*Definition
	// ID is a key version of the group that owns the catalog. The keys written there since the drop have higher versions.
	ID uint64
}

// dropMarker ends the stored form of a Drop, followed by its name and ID.
const dropMarker = "DROPPED"

// Drops returns the unfinished drops, sorted by name. The caller must not modify the slice.
func (c *Catalog) Drops() []Drop {
	if c == nil {
		return nil
	}
	return c.drops
}

func (c *Catalog) searchDrop(name string) (int, bool) {
	return slices.BinarySearchFunc(c.Drops(), name, func(d Drop, name string) int { return strings.Compare(d.Name, name) })
}

// Dropping returns the unfinished drop of the named index.
func (c *Catalog) Dropping(name string) (d Drop, ok bool) {
	i, ok := c.searchDrop(name)
	if ok {
		d = c.drops[i]
	}
	return d, ok
}

// WithDrop returns c with d in place of the index of the same name, which must be in c. [Catalog.Without] ends the drop.
func (c *Catalog) WithDrop(d Drop) *Catalog {
	next := c.Without(d.Name).clone()
	i, _ := next.searchDrop(d.Name)
	next.drops = slices.Insert(next.drops, i, d)
	return next
}

func (d Drop) encode() []byte {
	return encode(append(d.Commands(), []string{dropMarker, d.Name, strconv.FormatUint(d.ID, 10)}))
}
