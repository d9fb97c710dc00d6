package schema

import (
	"slices"
	"strconv"
	"strings"
)

// A Drop is an index whose documents are being deleted. It answers no queries, and its name stays taken.
type Drop struct {
	*Definition
	// ID is a key version of the group that owns the catalog. The keys written there since the drop have higher versions.
	ID uint64

	// Listed is set if the drop began at feature.SearchOptions or later. Clients then see the index as gone only once the
	// drop has ended, and the drop deletes each key as the scan finds it. The remaining fields are zero otherwise.
	Listed  bool
	Aliases []string // that the index had; sorted
	// Scanned is the cursor that this group's last stride has reached. It is not part of the common state.
	Scanned uint64
}

// dropMarker ends the stored form of a Drop, followed by its name and ID, and by Scanned if it is Listed.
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

// ResolveDrop returns the Listed drop that a name or alias refers to, unless it refers to an index.
func (c *Catalog) ResolveDrop(name string) (d Drop, ok bool) {
	i := slices.IndexFunc(c.Drops(), func(d Drop) bool { return d.Listed && (d.Name == name || slices.Contains(d.Aliases, name)) })
	if i < 0 || c.Resolve(name) != nil {
		return d, false
	}
	return c.drops[i], true
}

// WithDrop returns c with d in place of the index of the same name, which must be in c. [Catalog.Without] ends the drop.
func (c *Catalog) WithDrop(d Drop) *Catalog {
	if d.Listed {
		d.Aliases = c.Aliases(d.Name)
	}
	return c.withDrop(d)
}

func (c *Catalog) withDrop(d Drop) *Catalog {
	next := c.Without(d.Name).clone()
	i, _ := next.searchDrop(d.Name)
	next.drops = slices.Insert(next.drops, i, d)
	return next
}

// WithScanned returns c with the progress of one of its drops.
func (c *Catalog) WithScanned(name string, cursor uint64) *Catalog {
	next := *c
	if next.drops = slices.Clone(c.drops); c.progressOf == nil {
		next.progressOf = c
	}
	i, _ := c.searchDrop(name)
	next.drops[i].Scanned = cursor
	return &next
}

// RewindDrops returns c with the progress of its drops rounded down to a multiple of unit.
func (c *Catalog) RewindDrops(unit uint64) *Catalog {
	for _, d := range c.Drops() {
		c = c.WithScanned(d.Name, d.Scanned/unit*unit)
	}
	return c
}

// SameIndexes reports whether one catalog is the other, or results from it by WithScanned alone.
func (c *Catalog) SameIndexes(other *Catalog) bool { return c.origin() == other.origin() }

func (c *Catalog) origin() *Catalog {
	if c == nil || c.progressOf == nil {
		return c
	}
	return c.progressOf
}

func (d Drop) encode() []byte {
	marker := words{dropMarker, d.Name, strconv.FormatUint(d.ID, 10)}
	marker.addIf(d.Listed, strconv.FormatUint(d.Scanned, 10))
	return encode(append(append(d.storedCommands(), aliasCommands(d.Name, d.Aliases)...), marker))
}

// decodeMarker is the inverse of the last command of encode.
func (d *Drop) decodeMarker(args [][]byte) (err error) {
	d.ID, err = strconv.ParseUint(string(args[2]), 10, 64)
	if d.Listed = len(args) > 3; d.Listed && err == nil {
		d.Scanned, err = strconv.ParseUint(string(args[3]), 10, 64)
	}
	return err
}
