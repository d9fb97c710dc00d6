package keyspace

import (
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
)

// The definitions of search indexes are kept with the keys, so that views, snapshots and the undo log cover both.

// Catalog returns the definitions of the search indexes.
func (s *Space) Catalog() *schema.Catalog { return s.catalog }

// Catalog is like Space.Catalog.
func (v *View) Catalog() *schema.Catalog { return v.space.catalog }

// Catalog is like Space.Catalog.
func (s *Snapshot) Catalog() *schema.Catalog { return s.catalog }

// LoadCatalog replaces the definitions outside a command.
func (s *Space) LoadCatalog(c *schema.Catalog) { s.catalog = c }

// SetCatalog replaces the definitions.
func (t *Txn) SetCatalog(c *schema.Catalog) {
	s, old := t.space, t.space.catalog
	if c == old {
		return
	}
	if s.written += c.SizeBeyond(old); s.log.Active() {
		s.log.Charge(c.SizeBeyond(old))
		s.log.OnUndo(func() { s.catalog = old })
	}
	if s.catalog, s.changed = c, true; s.effects != nil {
		s.effects.wholeDBChanged = true
	}
}

// Sharded reports whether the keys are those of one among several groups, which share the definitions.
func (v *View) Sharded() bool { return v.space.sharded }

// OwnsCatalog reports whether this group may change the definitions. The other groups copy them from the home group.
func (t *Txn) OwnsCatalog() bool { return !t.space.guest }

// NewVersion returns a version between those of all earlier and all later writes.
func (t *Txn) NewVersion() uint64 { return t.space.nextVersion() }

// WrittenSince reports whether e was written, or has arrived in this database or group, after NewVersion returned the
// given version in the group that owns the catalog.
func (v *View) WrittenSince(e Entry, version uint64) bool {
	return v.space.guest || max(e.Version(), v.data().swapVersion) > version
}

// Bytes returns the size of the keyspace, as maxmemory counts it.
func (t *Txn) Bytes() int64 { return t.space.Bytes() }

// dropIndexes follows a flush of database 0. It also ends unfinished drops, which would otherwise meet new documents.
func (t *Txn) dropIndexes() {
	if t.OwnsCatalog() {
		t.SetCatalog(nil)
	}
}

// WritableUntil reports whether a command without keys may change the keys at a scan cursor. If so, end is the
// cursor at which that stops, or 0 if it lasts to the end of the scan.
func (t *Txn) WritableUntil(cursor uint64) (end uint64, ok bool) {
	s := t.space
	if s.frozen || s.layout == nil {
		return 0, !s.frozen
	}
	for _, held := range s.layout.visible {
		if held.contains(cursor) {
			return held.to % slotStart(resp.Slots), true
		}
	}
	return 0, false
}
