package keyspace

import (
	"strconv"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/resp"
)

// MaxString is the maximum string length, Redis's default proto-max-bulk-len.
const MaxString = 512 << 20

// Txn reads and writes one database at one log time. It treats expired keys as absent, even if they
// are still stored.
type Txn struct{ View }

// data is View.data for the writer.
func (t *Txn) data() *database { return t.space.open(t.index) }

// ExpireNothing makes t treat every stored key and field as live, as a Redis replica does for its
// master's commands.
func (t *Txn) ExpireNothing() { t.at.Logged = 0 }

// Get returns the entry of a live key. The entry is valid until the next write. A following write
// to the same key reuses the lookup.
func (t *Txn) Get(key []byte) (Entry, bool) {
	d := t.View.data() // a lookup does not create the database
	if d == t.space.unused || !d.seek(t.place(key), key) {
		return Entry{}, false
	}
	e := entryOf(d.cursor.Record())
	if !t.exists(e) {
		return Entry{}, false
	}
	return e, true
}

// Exists reports whether key exists.
func (t *Txn) Exists(key []byte) bool {
	_, ok := t.Get(key)
	return ok
}

// String is like View.String. The result is valid until the next write.
func (t *Txn) String(key []byte) (text Text, ok bool, err error) {
	e, ok := t.Get(key)
	if !ok {
		return Text{}, false, nil
	}
	return e.text()
}

// SetString stores a string with a deadline (0 for none), replacing any old value. A past deadline
// deletes the key.
func (t *Txn) SetString(key, value []byte, expireAt Deadline) {
	if t.Expired(expireAt) {
		t.storeExpired(key)
		return
	}
	var obj *object
	switch {
	case len(value) <= InlineMax:
	case t.OwnedBytes > 0 && len(value) >= t.OwnedBytes/8*7: // take ownership: copying hundreds of megabytes would stall all clients
		obj, value = t.newObject(ropeOf(value)), nil
	default:
		obj, value = t.newObject(newRope(value)), nil
	}
	t.store(key, value, obj, expireAt)
}

// SetInt is like SetString for the decimal text of n.
func (t *Txn) SetInt(key []byte, n int64, expireAt Deadline) {
	t.space.scratch = strconv.AppendInt(t.space.scratch[:0], n, 10)
	t.SetString(key, t.space.scratch, expireAt)
}

// SetLong stores s without a deadline, replacing any old value. s must not be appended to
// afterwards.
func (t *Txn) SetLong(key []byte, s *LongString) {
	if s.r.size <= InlineMax {
		t.SetString(key, s.r.appendTo(nil, 0, s.r.size), 0)
		return
	}
	t.store(key, nil, t.newObject(&s.r), 0)
}

// Set stores value with a deadline (0 for none), replacing any old value. The Space takes ownership
// of value.
func (t *Txn) Set(key []byte, value Value, expireAt Deadline) {
	if t.Expired(expireAt) {
		t.storeExpired(key)
		return
	}
	if h, is := value.(Expiring); is {
		t.space.fieldExpiries += h.Expiring()
	}
	t.store(key, nil, t.newObject(value), expireAt)
}

// Expired reports whether d has passed.
func (t *Txn) Expired(d Deadline) bool { return d != 0 && t.ByLog(d) <= t.at.Logged }

func (t *Txn) newObject(v Value) *object {
	o := &object{Value: v, Epoch: t.space.epochs.Now(), Size: v.Size()}
	t.space.written += o.Size
	return o
}

func (t *Txn) store(key, inline []byte, obj *object, expireAt Deadline) {
	t.space.beforeKeyWrite()
	t.emit(Changed, key)
	t.recordWrite(key, kindOf(obj))
	t.space.written += len(inline)
	m := meta{version: t.space.nextVersion(), expireAt: expireAt}
	at := t.place(key)
	if x := t.space.export; x != nil {
		x.takeBase(keyID(t.index, at.pos), key) // the new value does not descend from it
	}
	old, oldObj, replaced := t.data().put(at, key, content{m, inline, obj})
	if t.space.signals != nil && (t.space.canUnblock(oldObj) || t.space.canUnblock(obj)) {
		t.Signal(key)
	}
	removed := replaced && t.Expired(Deadline(old.expiry(t.space.wallOffset)))
	if t.space.lastStore = 0; replaced && !removed && t.space.classes&(Overwrites|TypeChanges) != 0 {
		t.space.noteOverwrite(oldObj, obj)
	}
	if removed {
		t.effects.recordRemoval(Written{t.index, key, kindOf(oldObj)}, backlog.Expired)
		t.reportExpired(key, &old, oldObj, false)
	} else if replaced && t.effects != nil {
		t.effects.recordType(kindOf(oldObj))
	}
	if !replaced || removed {
		if t.space.layout.hidesSlot(int(at.pos >> hashBits)) { // a restored replica would find this garbage
			t.space.setGarbage(true)
		}
		t.data().recordCreation(at.pos, m.version)
		t.Notify(Creations, "new", key)
	}
}

// storeExpired handles a write with a past deadline: the key is removed, but counts as having been
// created.
func (t *Txn) storeExpired(key []byte) {
	t.space.lastStore = 0
	t.emit(Removed, key)
	if t.space.classes&Creations != 0 && !t.Exists(key) {
		t.Notify(Creations, "new", key)
	}
	at := t.place(key)
	switch old, was, stored := t.data().remove(at, key); {
	case !stored:
	case t.Expired(Deadline(old.expiry(t.space.wallOffset))):
		t.effects.recordRemoval(Written{t.index, key, was}, backlog.Expired)
	default:
		t.recordWrite(key, was)
	}
	t.data().recordCreation(at.pos, t.space.nextVersion())
}

// Edit returns a value for in-place modification; call Changed afterwards. ok is false if the key
// is absent or holds an inline string.
func (t *Txn) Edit(key []byte) (v Value, ok bool) {
	e, ok := t.Get(key)
	if !ok || e.obj == nil {
		return nil, false
	}
	return valueOf(t.edit(e).obj), true
}

// EditEntry is Edit for an entry from Get that is not an inline string.
func (t *Txn) EditEntry(e Entry) Value { return valueOf(t.edit(e).obj) }

// edit makes e's object safe to modify in place, cloning it if a snapshot shares it.
func (t *Txn) edit(e Entry) Entry {
	s := t.space
	if s.epochs.Owns(e.obj.Epoch) {
		if s.log.Active() && e.obj.Epoch < s.attachedEpoch() {
			s.track(e.obj)
		}
		return e
	}
	_, copied := valueOf(e.obj).CloneCost()
	s.cloned += int64(copied)
	key := s.copyToScratch(e.key)
	obj := &object{Value: valueOf(e.obj).Clone(), Epoch: s.epochs.Now(), Size: e.obj.Size}
	paused := s.log.Pause() // not every replica clones, and Undo reverts the clone's contents
	t.data().put(t.place(key), key, content{e.meta(), nil, obj})
	if s.log.Resume(paused); paused {
		s.track(obj)
	}
	e, _ = t.Get(key)
	return e
}

// Changed assigns a new version to a key that was modified in place, and updates its size. If a
// collection is now empty, Changed removes it and returns true; but see Storage.KeepEmpty.
func (t *Txn) Changed(key []byte) (removed bool) {
	e, ok := t.Get(key)
	if !ok {
		return false
	}
	if c, is := e.obj.Value.(Collection); is && t.space.types.Discards(c) {
		t.drop(key)
		return true
	}
	t.changed(key, e)
	return false
}

// ChangedSilently is like Changed but keeps the version, so WATCH does not see the change.
func (t *Txn) ChangedSilently(key []byte) {
	if e, ok := t.Get(key); ok {
		t.emit(Changed, key)
		t.recordWrite(key, e.Type())
		t.recount(key, e, e.meta().version)
		if l := t.space.accessLog; l != nil {
			l.ChangedSilently(t.index, key)
		}
	}
}

// changed is like Changed for an entry that has already been looked up. e.obj must not be nil.
func (t *Txn) changed(key []byte, e Entry) {
	t.emit(Changed, key)
	t.recordWrite(key, e.Type())
	t.recount(key, e, t.space.nextVersion())
}

// recount updates the size and version of a key that was modified in place. e must come from the
// last call of Get.
func (t *Txn) recount(key []byte, e Entry, version uint64) {
	size := valueOf(e.obj).Size()
	t.data().saveTotals()
	t.data().grow(int64(size - e.obj.Size))
	t.space.written += max(0, size-e.obj.Size)
	if t.space.isNew(e.obj) {
		t.space.log.Charge(-t.space.newOverhead(e.obj))
		e.obj.Size = size
		t.space.chargeNew(e.obj)
	}
	e.obj.Size = size
	if h, is := e.obj.Value.(Expiring); e.data[0]&hasFields == 0 && (!is || !h.MayExpire()) {
		t.data().restamp(e, version)
		return
	}
	m := meta{version: version, expireAt: e.ExpireAt()}
	t.data().put(t.place(key), key, content{m, nil, e.obj})
}

// AtEnd is the offset that makes WriteString append.
const AtEnd = -1

// WriteString writes data at offset, zero-filling any gap, and returns the new length. An absent
// key counts as an empty string. The deadline is preserved. The cost depends on len(data), not on
// the string's length.
func (t *Txn) WriteString(key []byte, offset int, data []byte) (n int, err error) {
	e, exists := t.Get(key)
	old, isText := Text{}, true
	if exists {
		old, isText = e.Text()
	}
	if !isText {
		return 0, resp.ErrWrongType
	}
	if offset == AtEnd {
		offset = old.Len()
	}
	if offset > MaxString || offset+len(data) > MaxString {
		return 0, resp.ErrStringTooLong
	}
	n = max(old.Len(), offset+len(data))
	switch {
	case old.long != nil:
		e = t.edit(e)
		e.obj.Value.(*rope).write(offset, data)
		t.changed(key, e)
	case n > InlineMax:
		r := newRope(old.short)
		r.write(offset, data)
		t.store(key, nil, t.newObject(r), e.ExpireAt())
	case exists && offset == old.Len():
		t.emit(Changed, key)
		t.recordWrite(key, String)
		t.space.written += len(data)
		t.data().extend(key, meta{version: t.space.nextVersion(), expireAt: e.ExpireAt()}, data)
	case exists && n == old.Len():
		t.emit(Changed, key)
		t.recordWrite(key, String)
		t.data().patch(meta{version: t.space.nextVersion(), expireAt: e.ExpireAt()}, offset, data)
	default:
		buf := t.space.copyToScratch(old.short)
		buf = append(buf, make([]byte, n-len(buf))...)
		copy(buf[offset:], data)
		t.store(key, buf, nil, e.ExpireAt())
	}
	return n, nil
}

// Hold returns a scratch copy of text, for deriving a new value from it. The copy is valid until
// the next Hold or write.
func (t *Txn) Hold(text Text) []byte {
	if text.long != nil {
		return text.AppendTo(nil, 0, text.Len())
	}
	return t.space.copyToScratch(text.short)
}

// Delete removes key and reports whether it existed.
func (t *Txn) Delete(key []byte) bool {
	if !t.Exists(key) {
		return false
	}
	t.drop(key)
	return true
}

// drop removes a live key.
func (t *Txn) drop(key []byte) {
	t.space.beforeKeyWrite()
	t.emit(Removed, key)
	_, was, _ := t.data().remove(t.place(key), key)
	t.recordWrite(key, was)
}

// SetExpiry sets key's deadline (0 for none) and reports whether the key existed. A past deadline
// removes the key.
func (t *Txn) SetExpiry(key []byte, expireAt Deadline) bool {
	e, ok := t.Get(key)
	switch {
	case !ok:
		return false
	case t.Expired(expireAt):
		t.drop(key)
	default:
		t.emit(Changed, key)
		t.recordWrite(key, e.Type())
		if t.spendOnIndex(e.obj); e.obj == nil {
			t.Spend(len(e.inline()) / 16) // an inline string is rewritten
		}
		m := meta{version: t.space.nextVersion(), expireAt: expireAt}
		t.data().put(t.place(key), key, content{m, t.space.copyInline(e), e.obj})
	}
	return true
}

// copyInline copies e's inline value before its table changes.
func (s *Space) copyInline(e Entry) []byte {
	if e.obj != nil {
		return nil
	}
	return s.copyToScratch(e.inline())
}

// Rename is MoveTo within the current database.
func (t *Txn) Rename(from, to []byte) bool { return t.MoveTo(t.index, from, to) }

// MoveTo moves the value and deadline of from to the key to in db, replacing any old value. It
// reports whether from existed.
func (t *Txn) MoveTo(db int, from, to []byte) bool {
	e, ok := t.Get(from)
	if !ok {
		return false
	}
	inline, obj, expireAt := t.space.copyInline(e), e.obj, e.ExpireAt()
	t.spendOnIndex(obj)
	t.drop(from)
	t.in(db).storeAsNew(to, inline, obj, expireAt)
	return true
}

// CopyTo is like MoveTo, but keeps the source.
func (t *Txn) CopyTo(db int, from, to []byte) bool {
	e, ok := t.Get(from)
	if !ok {
		return false
	}
	inline, obj, m := t.space.copyInline(e), e.obj, e.meta()
	if obj != nil {
		// A value must not be modified once it has been cloned, so the source key gets a clone too.
		t.data().put(t.place(from), from, content{m, nil, t.space.cloneSource(obj)})
		obj = t.newObject(valueOf(obj).Clone())
		t.space.shared += obj.Size
		steps, _ := valueOf(obj).CloneCost()
		t.Spend(2 * steps)
		t.spendOnIndex(obj)
	}
	t.in(db).storeAsNew(to, inline, obj, m.expireAt)
	return true
}

// storeAsNew is like store but emits a "new" notification even if the key exists, for commands that
// in Redis delete the destination first.
func (t *Txn) storeAsNew(key, inline []byte, obj *object, expireAt Deadline) {
	replaces := t.space.classes&Creations != 0 && t.Exists(key)
	t.store(key, inline, obj, expireAt)
	if replaces {
		t.Notify(Creations, "new", key)
	}
}

// in returns a Txn for another database at the same time.
func (t *Txn) in(db int) *Txn {
	other := t.space.Txn(db, t.at.Now, t.Seed)
	other.at = t.at
	return other
}

// TxnIn returns a Txn for db at the same time, which may be t itself.
func (t *Txn) TxnIn(db int) *Txn {
	if db == t.index {
		return t
	}
	return t.in(db)
}

// In returns a View of another database at the same time.
func (t *Txn) In(db int) *View { return &t.in(db).View }

// FlushDB removes all keys of this database, in constant time.
func (t *Txn) FlushDB() {
	t.Spend(flushSteps)
	t.space.flush(t.index)
}

// FlushAll removes all keys of all databases, in constant time for each.
func (t *Txn) FlushAll() {
	for db := range t.space.EachDB {
		t.Spend(flushSteps)
		t.space.flush(db)
	}
}

func (s *Space) flush(db int) {
	fresh, old := s.newDatabase(db), s.open(db)
	s.beforeReplacingDBs(func() { s.assign(db, old) })
	fresh.base = old.base // absent keys keep their versions
	s.assign(db, fresh)
	s.bytes -= old.bytes
	s.log.Charge(int(old.bytes))
	s.recordDBWrite(old)
	if s.events != nil {
		s.events.addAll(Flushed, db)
	}
	s.SignalAll(db)
}
