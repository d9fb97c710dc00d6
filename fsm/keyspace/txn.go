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

// ShortOfMemory reports whether the command should avoid growth that only saves time. All replicas agree on it.
func (t *Txn) ShortOfMemory() bool { return t.Budget != nil && t.Budget.ShortOfMemory() }

// ExpireNothing makes t treat every stored key and field as live, as a Redis replica does for its
// master's commands.
func (t *Txn) ExpireNothing() { t.at.Logged = 0 }

// Get returns the entry of a live key. The entry is valid until the next write. A following write
// to the same key reuses the lookup.
func (t *Txn) Get(key []byte) (Entry, bool) {
	t.space.losses.noteLookup(&t.View, key)
	d := t.View.data() // a lookup does not create the database
	if d == t.space.unused || !d.seek(t.place(key), key) {
		return Entry{}, false
	}
	e := t.space.entryOf(d.cursor.Record())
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
	t.store(key, body{inline: value, obj: obj}, expireAt)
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
	t.store(key, body{obj: t.newObject(&s.r)}, 0)
}

// Set stores value with a deadline (0 for none), replacing any old value. The Space takes ownership
// of value, but the caller may go on to modify it, as after Edit.
func (t *Txn) Set(key []byte, value Value, expireAt Deadline) {
	if t.Expired(expireAt) {
		t.storeExpired(key)
		return
	}
	if h, is := value.(Expiring); is {
		t.space.fieldExpiries += h.Expiring()
	}
	s := t.space
	inline, obj := s.inlineOrObject(value, &s.scratch)
	s.written += value.Size()
	t.Spend(labelSteps * labelsOf(obj).Len())
	t.store(key, body{inline, obj, value.Type()}, expireAt)
	s.drafts.stored(t.data().cursor.Pos(), s.counter, value, obj == nil)
}

// Expired reports whether d has passed.
func (t *Txn) Expired(d Deadline) bool { return d != 0 && t.ByLog(d) <= t.at.Logged }

func (t *Txn) newObject(v Value) *object {
	o := &object{Value: v, Epoch: t.space.epochs.Now(), Size: v.Size()}
	t.space.written += o.Size
	return o
}

func (t *Txn) store(key []byte, b body, expireAt Deadline) {
	t.space.losses.noteReplaced(t.index, key)
	t.space.beforeKeyWrite()
	t.emit(Changed, key)
	t.recordWrite(key, b.kind)
	if b.kind == String {
		t.space.written += len(b.inline)
	}
	m := meta{version: t.space.nextVersion(), expireAt: expireAt}
	at := t.place(key)
	if x := t.space.export; x != nil {
		x.takeBase(keyID(t.index, at.pos), key) // the new value does not descend from it
	}
	old, oldObj, was, replaced := t.data().put(at, key, content{m, b})
	if t.space.signals != nil && (t.space.canUnblock(was) || t.space.canUnblock(b.kind)) {
		t.Signal(key)
	}
	removed := replaced && t.Expired(Deadline(old.expiry(t.space.wallOffset)))
	if t.space.lastStore = 0; replaced && !removed && t.space.classes&(Overwrites|TypeChanges) != 0 {
		t.space.noteOverwrite(was, b.kind)
	}
	if removed {
		t.effects.recordRemoval(Written{t.index, key, was}, backlog.Expired)
		t.reportExpired(key, &old, oldObj, false)
	} else if replaced && t.effects != nil {
		t.effects.recordType(was)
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
	t.space.losses.noteReplaced(t.index, key)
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
	if !ok || e.obj == nil && !e.Inline() {
		return nil, false
	}
	return t.EditEntry(e), true
}

// EditEntry is Edit for an entry from Get that is not an inline string. If e is Inline, it must come from the last
// call of Get, and EditEntry only copies it.
func (t *Txn) EditEntry(e Entry) Value {
	if e.obj == nil {
		return t.data().draftOf(e.data)
	}
	return valueOf(t.edit(e.key, e.data, e.obj))
}

// edit makes the object of a record safe to modify in place, cloning it if a snapshot shares it or it is cold.
// That invalidates key and data.
func (t *Txn) edit(key, data []byte, old *object) *object {
	s := t.space
	if s.epochs.Owns(old.Epoch) && (s.tier == nil || !isStub(old)) {
		if s.log.Active() && old.Epoch < s.attachedEpoch() {
			s.track(old)
		}
		return old
	}
	key = s.copyToScratch(key)
	obj := &object{Value: s.writableCopy(old), Epoch: s.epochs.Now(), Size: old.Size}
	if isStub(old) {
		if t.data().noteThaw(key, old.Size); s.log.Active() {
			t.data().touch(key)
		}
	}
	paused := s.log.Pause() // not every replica clones, and Undo reverts the clone's contents
	t.data().put(t.place(key), key, content{metaOf(data), body{nil, obj, typeOf(data)}})
	if s.log.Resume(paused); paused {
		s.track(obj)
	}
	return obj
}

// editObject is edit for an entry, and returns the entry afterwards.
func (t *Txn) editObject(key []byte, e Entry) Entry {
	if t.edit(key, e.data, e.obj) != e.obj {
		e, _ = t.Get(key)
	}
	return e
}

// Changed assigns a new version to a key that was modified in place, and updates its size. If a
// collection is now empty, Changed removes it and returns true; but see Storage.KeepEmpty.
func (t *Txn) Changed(key []byte) (removed bool) {
	e, ok := t.Get(key)
	if !ok {
		return false
	}
	v := t.data().modified(e.data, e.obj)
	if c, is := v.(Collection); is && t.space.types.Discards(c) {
		t.drop(key)
		return true
	}
	t.emit(Changed, key)
	t.recordWrite(key, typeOf(e.data))
	t.recount(key, &e, v, t.space.nextVersion())
	return false
}

// ChangedSilently is like Changed but keeps the version, so WATCH does not see the change.
func (t *Txn) ChangedSilently(key []byte) {
	if e, ok := t.Get(key); ok {
		t.emit(Changed, key)
		t.recordWrite(key, typeOf(e.data))
		t.recount(key, &e, t.data().modified(e.data, e.obj), versionOf(e.data))
		if l := t.space.accessLog; l != nil {
			l.ChangedSilently(t.index, key)
		}
	}
}

// recount stores v, the modified value of e, and updates the key's size and version. e must come from the
// last call of Get.
func (t *Txn) recount(key []byte, e *Entry, v Value, version uint64) {
	if t.space.watcher != nil {
		t.data().noteChange(key, typeOf(e.data))
	}
	if e.obj == nil {
		t.rewrite(key, t.hot(*e).data, v, version)
		return
	}
	if t.space.tier != nil {
		t.data().recountPages(key, e.obj)
	}
	size := v.Size()
	t.space.written += max(0, size-e.obj.Size)
	if size <= MaxInlineSize {
		if _, _, fits := t.space.types.inlineForm(v, typeOf(e.data), size); fits {
			t.convert(key, e.data, v, version)
			return
		}
	}
	t.data().saveTotals()
	t.data().grow(usage{full: int64(size - e.obj.Size)})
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
	t.data().put(t.place(key), key, content{m, body{nil, e.obj, typeOf(e.data)}})
}

// AtEnd is the offset that makes WriteString append.
const AtEnd = -1

// WriteString writes data at offset, zero-filling any gap, and returns the new length. An absent
// key counts as an empty string. The deadline is preserved. The cost depends on len(data), not on
// the string's length.
func (t *Txn) WriteString(key []byte, offset int, data []byte) (n int, err error) {
	e, exists := t.Get(key)
	var old Text
	if e.Type() != String {
		return 0, resp.ErrWrongType
	}
	if exists {
		old, _ = e.Text()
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
		e = t.editObject(key, e)
		r := e.obj.Value.(*rope)
		r.write(offset, data)
		t.emit(Changed, key)
		t.recordWrite(key, String)
		t.recount(key, &e, r, t.space.nextVersion())
	case n > InlineMax:
		r := newRope(old.short)
		r.write(offset, data)
		t.store(key, body{obj: t.newObject(r)}, e.ExpireAt())
	case exists && offset == old.Len():
		t.emit(Changed, key)
		t.recordWrite(key, String)
		t.space.written += len(data)
		t.data().extend(key, meta{version: t.space.nextVersion(), expireAt: t.hot(e).ExpireAt()}, data)
	case exists && n == old.Len():
		t.emit(Changed, key)
		t.recordWrite(key, String)
		t.data().patch(meta{version: t.space.nextVersion(), expireAt: t.hot(e).ExpireAt()}, offset, data)
	default:
		buf := t.space.copyToScratch(old.short)
		buf = append(buf, make([]byte, n-len(buf))...)
		copy(buf[offset:], data)
		t.store(key, body{inline: buf}, e.ExpireAt())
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
	t.space.losses.noteDelete(&t.View, key)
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
		if t.spendOnIndex(e.obj); e.obj == nil && !e.Inline() {
			t.Spend((hotDataLen(e.data) - headSize(e.data)) / 16) // an inline string is rewritten
		}
		m := meta{version: t.space.nextVersion(), expireAt: expireAt}
		if e.data[0]&isCold != 0 && !t.space.log.Active() {
			t.data().redate(key, m)
		} else {
			t.data().put(t.place(key), key, content{m, body{t.space.copyInline(e), e.obj, e.Type()}})
		}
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

// Rename is like MoveTo within the current database, and keeps the value's links. See CheckRename.
func (t *Txn) Rename(from, to []byte) bool {
	c := t.linked(from)
	existed := t.MoveTo(t.index, from, to)
	if c != nil {
		c.Renamed(t, from, to)
	}
	return existed
}

// MoveTo moves the value and deadline of from to the key to in db, replacing any old value. It
// reports whether from existed.
func (t *Txn) MoveTo(db int, from, to []byte) bool {
	e, ok := t.Get(from)
	if !ok {
		return false
	}
	inline, obj, kind, expireAt := t.space.copyInline(e), e.obj, e.Type(), e.ExpireAt()
	t.spendOnIndex(obj)
	t.Spend(2 * labelSteps * labelsOf(obj).Len())
	t.drop(from)
	t.in(db).storeAsNew(to, body{inline, obj, kind}, expireAt)
	return true
}

// CopyTo is like MoveTo, but keeps the source. The copy has no links.
func (t *Txn) CopyTo(db int, from, to []byte) bool {
	e, ok := t.Get(from)
	if !ok {
		return false
	}
	inline, obj, kind, m := t.space.copyInline(e), e.obj, e.Type(), e.meta()
	if v := e.Value(); v != nil {
		steps, _ := v.CloneCost()
		t.Spend(2 * steps)
		t.space.written += v.Size()
		t.space.shared += v.Size()
	}
	if obj != nil {
		if isStub(obj) {
			t.data().noteThaw(from, obj.Size)
			obj = &object{Value: t.space.writableCopy(obj), Size: obj.Size}
		}
		// A value must not be modified once it has been cloned, so the source key gets a clone too.
		t.data().put(t.place(from), from, content{m, body{nil, t.space.cloneSource(obj), kind}})
		obj = &object{Value: valueOf(obj).Clone(), Epoch: t.space.epochs.Now(), Size: obj.Size}
		if c, ok := obj.Value.(Linked); ok {
			c.Unlink()
			obj.Size = c.Size()
		}
		t.spendOnIndex(obj)
		t.Spend(labelSteps * labelsOf(obj).Len())
	}
	t.in(db).storeAsNew(to, body{inline, obj, kind}, m.expireAt)
	return true
}

// storeAsNew is like store but emits a "new" notification even if the key exists, for commands that
// in Redis delete the destination first.
func (t *Txn) storeAsNew(key []byte, b body, expireAt Deadline) {
	replaces := t.space.classes&Creations != 0 && t.Exists(key)
	t.store(key, b, expireAt)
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

// FlushDB removes all keys of this database, in constant time. Flushing database 0 also drops its indexes.
func (t *Txn) FlushDB() {
	t.Spend(flushSteps)
	if t.space.flush(t.index); t.index == 0 {
		t.dropIndexes()
	}
}

// FlushAll removes all keys of all databases, in constant time for each.
func (t *Txn) FlushAll() {
	for db := range t.space.EachDB {
		t.Spend(flushSteps)
		t.space.flush(db)
	}
	t.dropIndexes()
}

func (s *Space) flush(db int) {
	fresh, old := s.newDatabase(db), s.open(db)
	s.beforeReplacingDBs(func() { s.assign(db, old) })
	fresh.base = old.base // absent keys keep their versions
	s.assign(db, fresh)
	s.usage, s.coldOutdated = s.usage.minus(old.usage), true
	s.log.Charge(int(s.bytesOf(old.usage)))
	s.recordDBWrite(old)
	if s.events != nil {
		s.events.addAll(Flushed, db)
	}
	s.SignalAll(db)
}
