package keyspace

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

const (
	// maxChangedBytes caps the memory of an Export's set of changed keys, and separately of its bases' names.
	maxChangedBytes = 64 << 20
	// exportBatch is about how many bytes one call of Export.Read visits. Larger values are detached.
	exportBatch = 32 << 10
	// minPatched is the size from which a value that has changed once gets a base.
	minPatched = 1 << 10
	// patchEstimate stands for the size of a key's edits, which is unknown until they are computed.
	patchEstimate = 64
	// In a keySet, a key's ID is its database number followed by the first idBits of its position.
	idBits, positionBits = 48, 53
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
	// touched holds the keys that the current entry wrote. SettleExport moves them to changed, with their sizes.
	touched, changed keySet
	next             uint64 // position in changed; it rotates, so that a busy key cannot starve the others
	// The walk is pass 0. Each later pass reads as many keys as had changed when it began.
	pass, leftInPass int
	err              error

	inlinables inlinables // for the Item of the current key

	patches bool
	// bases holds the values that Read last returned, for the keys that have since only been edited in place.
	bases      dict.Table
	baseCursor dict.Cursor
	baseMemory int // of the names
	// undated holds the keys that Read returned without their deadlines, so that the copy of a base cannot
	// expire. Read returns them again when the slots are frozen.
	undated keySet
}

// Exported is the current state of a key.
type Exported struct {
	Item
	DB      int
	Deleted bool // only DB and Key are set
	// Detached is the size of an Item that never changes and may be read concurrently with writes. If it is 0,
	// the Item is valid only during the callback.
	Detached int
	// Base, if not nil, is the value that was last returned for this detached key. See Diff.
	Base Value
	// Start, if not nil, must be sent first. It replaces the key by Base, which is then an empty value.
	Start *Exported
}

// NewExport starts an Export of r. An earlier Export fails. If patches is set, keys may have a Base, and the
// Export is complete only once the slots are frozen.
func (s *Space) NewExport(r shard.Range, patches bool) *Export {
	s.export.fail(errExportReplaced)
	s.export = &Export{space: s, walk: NewWalk(r), patches: patches}
	return s.export
}

// SettleExport must be called at the end of each log entry. Only then are the sizes of the written keys final.
func (s *Space) SettleExport() {
	for x := s.export; x != nil && x.touched.table.Len() > 0; {
		id, key := x.touched.take(0)
		size := len(key) + stampSize
		if _, based := x.bases.Get(id, key); based {
			size += patchEstimate
		} else if _, e, ok := x.find(id, key); ok {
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
	b := exportReader{Export: x, fn: fn, left: exportBatch}
	if x.walk.Done() {
		b.readChanged()
	} else {
		x.walk.advance(x.space, func(e Entry) bool { return b.visit(x.walk.db, e, nil) })
	}
	for i := range b.detached {
		x.detach(&b.detached[i])
		fn(&b.detached[i])
	}
	return !x.walk.Done() || x.due().table.Len() > 0, nil
}

// Prefetch returns a function that loads the cold values of the next Read into the cache. It needs no lock.
func (x *Export) Prefetch() (load func()) {
	if x.space.tier == nil || x.err != nil {
		return func() {}
	}
	var reads cold.Reads
	left := exportBatch
	note := func(e Entry) bool {
		x.space.defers(&reads, e.data, e.obj)
		left -= e.Size()
		return left > 0
	}
	if ahead := x.walk; !ahead.Done() {
		ahead.advance(x.space, note)
	} else {
		x.due().table.Ascend(x.next, func(id uint64, r dict.Record) bool {
			_, e, ok := x.find(id, r.Key)
			return ok && note(e)
		})
	}
	return func() {
		if !reads.Empty() {
			reads.Load()
		}
	}
}

// Pass returns the number of the pass that the last Read belonged to.
func (x *Export) Pass() int { return x.pass }

// due returns the set of keys to read next, after the walk.
func (x *Export) due() *keySet {
	if x.space.frozen && x.changed.table.Len() == 0 {
		return &x.undated
	}
	return &x.changed
}

// exportReader is the state of one Read.
type exportReader struct {
	*Export
	fn       func(*Exported)
	left     int // bytes
	out      Exported
	detached []Exported
}

func (b *exportReader) readChanged() {
	keys := b.due()
	if b.leftInPass == 0 {
		b.pass, b.leftInPass = b.pass+1, keys.table.Len()
	}
	for ; b.left > 0 && b.leftInPass > 0 && keys.table.Len() > 0; b.leftInPass-- {
		id, key := keys.take(b.next)
		b.next = id + 1
		b.undated.remove(id, key)
		base := b.takeBase(id, key)
		if db, e, ok := b.find(id, key); ok {
			b.visit(db, e, base)
		} else {
			b.out = Exported{Item: Item{Key: key}, DB: db, Deleted: true}
			b.fn(&b.out)
			b.left -= keySetCost(key)
		}
	}
}

// visit returns a key or queues it for detaching, and reports whether the batch has space for more.
func (b *exportReader) visit(db int, e Entry, base Value) bool {
	b.out = Exported{Item: e.item(&b.inlinables), DB: db}
	cost, busy := e.Size(), b.patches && b.pass > 0 && e.obj != nil && e.obj.Size >= minPatched && valueOf(e.obj).Patchable()
	if busy && base != nil {
		b.out.Base, cost = base, len(e.key)+patchEstimate
	}
	if busy || e.obj != nil && e.obj.Size > exportBatch && !isStub(e.obj) {
		b.out.Key, b.out.Detached = bigcopy.Clone(e.key), e.Size()
		b.detached = append(b.detached, b.out)
	} else {
		b.fn(&b.out)
	}
	b.left -= cost
	return b.left > 0
}

// Pending estimates the size of the keys that Read has yet to return. Below 1 MiB, it is exact except for the
// keys that have a base.
func (x *Export) Pending() int64 {
	const measured, maxMean, minUnmeasured = 2048, 1 << 10, 1 << 20
	ahead := x.walk
	bytes := ahead.Measure(x.space, measured)
	if n := ahead.remaining(x.space); n > 0 { // any of these keys may be large
		bytes += max(int64(n)*min(bytes/measured, maxMean), minUnmeasured)
	}
	if x.space.frozen {
		bytes += x.undated.sizes
	}
	return bytes + x.changed.sizes
}

// Close stops recording changes.
func (x *Export) Close() { x.fail(errors.New("the export is closed")) }

// fail ends x, which may be nil.
func (x *Export) fail(err error) {
	if x != nil && x.err == nil {
		x.err, x.space.export = err, nil
		x.touched, x.changed, x.undated = keySet{}, keySet{}, keySet{}
		x.bases, x.baseCursor = dict.Table{}, dict.Cursor{}
	}
}

// detach gives a key a clone of its value, so that the original is never modified again. If the key may still
// change, the original becomes its base.
func (x *Export) detach(k *Exported) {
	s, at := x.space, place{pos: x.space.position(k.Key)}
	r, _ := s.open(k.DB).keys.Get(at.pos, k.Key)
	clone := &object{Value: valueOf(r.Ref).Clone(), Epoch: s.epochs.Now(), Size: r.Ref.Size}
	s.open(k.DB).put(at, k.Key, content{metaOf(r.Data), body{nil, clone, typeOf(r.Data)}})
	x.rebase(k, r.Ref)
	if !x.patches || s.frozen || !valueOf(r.Ref).Patchable() || x.baseMemory+keySetCost(k.Key) > maxChangedBytes {
		return
	}
	id := keyID(k.DB, at.pos)
	x.baseCursor.Seek(&x.bases, id, k.Key, nil)
	x.baseCursor.Put(k.Key, nil, nil, r.Ref)
	x.baseMemory += keySetCost(k.Key)
	if k.ExpireAt != 0 {
		k.ExpireAt = 0
		x.undated.put(id, k.Key, len(k.Key)+stampSize+timeSize)
	}
}

// takeBase removes and returns the base of a key, or nil.
func (x *Export) takeBase(id uint64, key []byte) Value {
	if x.bases.Len() == 0 || !x.baseCursor.Seek(&x.bases, id, key, nil) {
		return nil
	}
	base := valueOf(x.baseCursor.Record().Ref)
	x.baseCursor.Delete()
	x.baseMemory -= keySetCost(key)
	return base
}

// dropBase frees the base (see Export.bases) of a value that goes cold. If the key has to be sent again, it must
// now be sent whole instead of as edits. dropBase then marks it as changed, so that it need not wait until the
// slots are frozen.
func (x *Export) dropBase(id uint64, key []byte, size int) {
	if x.takeBase(id, key) == nil {
		return
	}
	_, changed := x.changed.table.Get(id, key)
	if _, undated := x.undated.table.Get(id, key); changed || undated {
		x.changed.put(id, key, size)
	}
}

func keyID(db int, pos uint64) uint64 { return uint64(db)<<idBits | pos>>(positionBits-idBits) }

func (x *Export) find(id uint64, key []byte) (db int, e Entry, ok bool) {
	db = int(id >> idBits)
	r, ok := x.space.db(db).keys.Get(x.space.position(key), key)
	return db, x.space.entryOf(r), ok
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
		x.touched.put(keyID(db, pos), key, 0)
	}
}

// touchExpired records the removal of an expired key, so that the target does not report the expiry again.
// Once the slots are frozen, the target reports it instead.
func (x *Export) touchExpired(db int, key []byte) {
	if !x.space.frozen {
		x.touch(db, key)
	}
}

func (x *Export) memoryWith(key []byte) int {
	return x.touched.memory + x.changed.memory + keySetCost(key)
}

// keySet holds key names, each with the size of its value. See keyID.
type keySet struct {
	table  dict.Table
	cursor dict.Cursor
	sizes  int64
	memory int
}

func keySetCost(key []byte) int { return int(recordSize(len(key), 8)) }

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
	k.remove(id, key)
	return id, key
}

func (k *keySet) remove(id uint64, key []byte) {
	if k.cursor.Seek(&k.table, id, key, nil) {
		k.subtract(k.cursor.Record())
		k.cursor.Delete()
	}
}

func (k *keySet) subtract(r dict.Record) {
	k.sizes -= int64(binary.LittleEndian.Uint64(r.Data))
	k.memory -= keySetCost(r.Key)
}
