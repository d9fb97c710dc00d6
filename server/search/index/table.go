package index

import (
	"hash/maphash"
	"unsafe"
)

// pageItems is the number of items in a page of a table.
const pageItems = 1024

// A table assigns IDs to items, which it stores in pages. It reuses IDs, so they stay below the peak
// number of items.
type table[T any] struct {
	pages [][]T // the first one grows, so that a small table stays small
	free  []uint32
	peak  int
}

// at returns the item of an ID below peak, which is zero if the ID is free. The pointer is valid until the next add.
func (t *table[T]) at(id uint32) *T { return &t.pages[id/pageItems][id%pageItems] }

func (t *table[T]) add(item T) uint32 {
	if last := len(t.free) - 1; last >= 0 {
		id := t.free[last]
		t.free, *t.at(id) = t.free[:last], item
		return id
	}
	page := t.peak / pageItems
	if page == len(t.pages) {
		t.pages = append(t.pages, make([]T, 0, min(t.peak, pageItems)))
	}
	t.pages[page] = append(t.pages[page], item)
	t.peak++
	return uint32(t.peak - 1)
}

func (t *table[T]) remove(id uint32) {
	var zero T
	*t.at(id), t.free = zero, append(t.free, id)
}

func (t *table[T]) len() int { return t.peak - len(t.free) }

// bytes returns the size of the table, without what its items point to.
func (t *table[T]) bytes() int64 {
	if t.peak == 0 {
		return 0
	}
	items := cap(t.pages[0]) + (len(t.pages)-1)*pageItems
	return int64(items*int(unsafe.Sizeof(t.pages[0][0])) + 4*cap(t.free))
}

// A documentTable finds documents by ID and by key. A map of the keys' hashes takes a third of the
// memory of a map of the keys, and has no pointers.
type documentTable struct {
	table[document]
	seed     maphash.Seed
	byHash   map[uint32]uint32
	collided map[string]uint32 // the keys whose hash was taken when they were added
}

func newDocumentTable() documentTable {
	return documentTable{seed: maphash.MakeSeed(), byHash: make(map[uint32]uint32), collided: make(map[string]uint32)}
}

func (t *documentTable) hash(key string) uint32 { return uint32(maphash.String(t.seed, key)) }

// find returns the document under key, or nil.
func (t *documentTable) find(key string) *document {
	if id, ok := t.byHash[t.hash(key)]; ok && t.at(id).key == key {
		return t.at(id)
	}
	if id, ok := t.collided[key]; ok {
		return t.at(id)
	}
	return nil
}

// insert adds an empty document under a new key, which it retains.
func (t *documentTable) insert(key string) *document {
	id, hash := t.add(document{key: key, vector: noVector}), t.hash(key)
	if _, taken := t.byHash[hash]; taken {
		t.collided[key] = id
	} else {
		t.byHash[hash] = id
	}
	d := t.at(id)
	d.id = id
	return d
}

// delete removes d and clears it.
func (t *documentTable) delete(d *document) {
	if _, ok := t.collided[d.key]; ok {
		delete(t.collided, d.key)
	} else {
		delete(t.byHash, t.hash(d.key))
	}
	t.remove(d.id)
}

func (t *documentTable) bytes() int64 { return t.table.bytes() + int64(t.peak)*hashEntrySize }
