package keyspace

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

const (
	// maxChangedBytes caps the memory of an Export's set of changed keys.
	maxChangedBytes = 64 << 20
	// exportBatch is about how many bytes one call of Export.Read visits. Larger values are detached.
	exportBatch = 32 << 10
	// positionBits is the width of a key's position. In a keySet, the database number precedes it.
	positionBits = 53
)

var (
	errExportReplaced = errors.New("the keys were flushed or replaced")
	errExportOverflow = fmt.Errorf("the names of the changed keys exceed %d MiB", maxChangedBytes>>20)
)

// An Export reads the keys of a range of slots while they are being written. It walks the live tables once,
// and then returns the keys that changed after it had passed them. It is node-local. Its methods count as
// writes to the Space, and must be called between log entries.
type Export struct {
	space *Space
	walk  Walk
	// touched holds the keys that the current entry wrote. Settle moves them to changed, with their sizes.
	touched, changed keySet
	next             uint64 // position in changed; it rotates, so that a busy key cannot starve the others
	err              error
}

// Exported is the current state of a key.
type Exported struct {
	Item
	DB      int
	Deleted bool // only DB and Key are set
	// Detached is the size of an Item that never changes and may be read concurrently with writes. If it is 0,
	// the Item is valid only during the callback.
	Detached int
}

// Export starts an Export of r. An earlier Export fails.
func (sl Slots) Export(r shard.Range) *Export {
	s := sl.space
	s.export.fail(errExportReplaced)
	s.export = &Export{space: s, walk: NewWalk(r)}
	return s.export
}

// Settle must be called at the end of each log entry. Only then are the sizes of the written keys final.
func (sl Slots) Settle() {
	for x := sl.space.export; x != nil && x.touched.table.Len() > 0; {
		id, key := x.touched.take(0)
		size := len(key) + stampSize
		if _, e, ok := x.find(id, key); ok {
			size = e.Size()
		}
		x.changed.put(id, key, size)
	}
}

// Read calls fn for the next few keys, and reports whether any remain. current is the Space in use.
func (x *Export) Read(current *Space, fn func(*Exported)) (more bool, err error) {
	if current != x.space {
		return false, errExportReplaced
	}
	if x.err != nil {
		return false, x.err
	}
	var large []Exported
	var out Exported
	left := exportBatch
	visit := func(db int, e Entry) bool {
		out = Exported{Item: e.item(), DB: db}
		if e.obj != nil && e.obj.size > exportBatch {
			out.Key, out.Detached = bigcopy.Clone(out.Key), e.Size()
			large = append(large, out)
		} else {
			fn(&out)
		}
		left -= e.Size()
		return left > 0
	}
	x.walk.advance(x.space, func(e Entry) bool { return visit(x.walk.db, e) })
	for left > 0 && x.changed.table.Len() > 0 {
		id, key := x.changed.take(x.next)
		x.next = id + 1
		if db, e, ok := x.find(id, key); ok {
			visit(db, e)
		} else {
			out = Exported{Item: Item{Key: key}, DB: db, Deleted: true}
			fn(&out)
			left -= keySetCost(key)
		}
	}
	for i := range large {
		x.detach(large[i].DB, large[i].Key)
		fn(&large[i])
	}
	return !x.walk.Done() || x.changed.table.Len() > 0, nil
}

// Pending estimates the size of the keys that Read has yet to return. It is exact if it is below 1 MiB.
func (x *Export) Pending() int64 {
	const measured, maxMean, minUnmeasured = 2048, 1 << 10, 1 << 20
	ahead := x.walk
	bytes := ahead.Measure(x.space, measured)
	if n := ahead.remaining(x.space); n > 0 { // any of these keys may be large
		bytes += max(int64(n)*min(bytes/measured, maxMean), minUnmeasured)
	}
	return bytes + x.changed.sizes
}

// Close stops recording changes.
func (x *Export) Close() { x.fail(errors.New("the export is closed")) }

// fail ends x, which may be nil.
func (x *Export) fail(err error) {
	if x != nil && x.err == nil {
		x.err, x.space.export = err, nil
		x.touched, x.changed = keySet{}, keySet{}
	}
}

// detach gives a key a clone of its value, so that the original is never modified again.
func (x *Export) detach(db int, key []byte) {
	s, at := x.space, place{pos: x.space.position(key)}
	r, _ := s.dbs[db].keys.Get(at.pos, key)
	clone := &object{value: r.Ref.value.Clone(), epoch: s.epochs.Now(), size: r.Ref.size}
	s.dbs[db].put(at, key, content{metaOf(r.Data), nil, clone})
}

func (x *Export) find(id uint64, key []byte) (db int, e Entry, ok bool) {
	db = int(id >> positionBits)
	r, ok := x.space.dbs[db].keys.Get(id&(1<<positionBits-1), key)
	return db, entryOf(r), ok
}

// touch records that a key may change in the current entry.
func (x *Export) touch(db int, key []byte) {
	if !x.walk.slots.containsKey(key) {
		return
	}
	switch pos := x.space.position(key); {
	case !x.walk.passed(db, pos):
	case x.memoryWith(key) > maxChangedBytes:
		x.fail(errExportOverflow)
	default:
		x.touched.put(uint64(db)<<positionBits|pos, key, 0)
	}
}

// touchExpired records the removal of an expired key, so that the target does not report the expiry again.
// The copy expires by itself, so this is skipped if it could prolong a freeze or overflow the set.
func (x *Export) touchExpired(db int, key []byte) {
	if !x.space.frozen && x.memoryWith(key) < maxChangedBytes/2 {
		x.touch(db, key)
	}
}

func (x *Export) memoryWith(key []byte) int {
	return x.touched.memory + x.changed.memory + keySetCost(key)
}

// keySet holds key names, each with the size of its value. A key's id is its database and position.
type keySet struct {
	table  dict.Table[dict.None]
	cursor dict.Cursor[dict.None]
	sizes  int64
	memory int
}

func keySetCost(key []byte) int { return sizeOf(len(key), 8, nil) }

func (k *keySet) put(id uint64, key []byte, size int) {
	if k.cursor.Seek(&k.table, id, key, nil) {
		k.subtract(k.cursor.Record())
	}
	var data [8]byte
	binary.LittleEndian.PutUint64(data[:], uint64(size))
	k.cursor.Put(key, nil, data[:], nil)
	k.sizes += int64(size)
	k.memory += keySetCost(key)
}

// take removes the first key at or after from, wrapping around. The set must not be empty.
func (k *keySet) take(from uint64) (id uint64, key []byte) {
	id, r, _ := k.table.At(k.table.CountRange(0, from) % k.table.Len())
	key = bigcopy.Clone(r.Key)
	k.subtract(r)
	k.cursor.Seek(&k.table, id, key, nil)
	k.cursor.Delete()
	return id, key
}

func (k *keySet) subtract(r dict.Record[dict.None]) {
	k.sizes -= int64(binary.LittleEndian.Uint64(r.Data))
	k.memory -= keySetCost(r.Key)
}
