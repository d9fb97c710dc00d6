package keyspace

import (
	"bytes"

	"github.com/raftkv/raftkv/resp"
)

// Linked is implemented by a collection that names other keys of its database, and whose commands may write them. It is
// never inline. Nothing tells it that such a key was removed or replaced, so a link counts only while both ends agree.
type Linked interface {
	Collection
	// Links yields the keys that the value at key names, and whose values name key in return.
	Links(v *View, key []byte, yield func(other []byte) bool)
	// CheckRename returns an error if the value cannot keep its links under the given name.
	CheckRename(to []byte) error
	// Renamed updates the other ends of the links, after the value has moved to another key.
	Renamed(t *Txn, from, to []byte)
	// Unlink drops the links of a new copy.
	Unlink()
}

// PeekLinked is Peek for a key that the value at another key names. With several groups, a link cannot leave its slot.
func (v *View) PeekLinked(from, key []byte) (Entry, bool) {
	if v.space.sharded && resp.Slot(from) != resp.Slot(key) {
		return Entry{}, false
	}
	return v.Peek(key)
}

// CheckRename returns an error if Rename may not be called.
func (t *Txn) CheckRename(from, to []byte) error {
	if c := t.linked(from); c != nil {
		return c.CheckRename(to)
	}
	return nil
}

// linked returns the value at key, or nil unless it is Linked.
func (t *Txn) linked(key []byte) (c Linked) {
	if e, ok := t.Get(key); ok && e.obj != nil {
		c, _ = e.obj.Value.(Linked)
	}
	return c
}

// A Link connects two keys of a database.
type Link struct {
	DB       int
	From, To []byte
}

// CrossSlotLinks visits about count keys as Scan does, and calls fn for their links to higher slots.
func (v *View) CrossSlotLinks(cursor uint64, count int, fn func(Link)) (next uint64) {
	return v.Scan(cursor, count, func(e Entry) {
		if e.obj == nil {
			return
		}
		if c, ok := e.obj.Value.(Linked); ok {
			c.Links(v, e.key, func(other []byte) bool {
				if resp.Slot(other) > resp.Slot(e.key) {
					fn(Link{v.index, bytes.Clone(e.key), bytes.Clone(other)})
				}
				return true
			})
		}
	})
}
