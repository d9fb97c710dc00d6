package keyspace

import (
	"github.com/raftkv/raftkv/fsm/internal/hash"
	"github.com/raftkv/raftkv/resp"
)

// HashValue is a stored hash, including its expired fields. Commands use HashView or HashEdit
// instead.
type HashValue struct{ *hash.Map }

// NewHash returns an empty hash for Txn.Set.
func (t *Txn) NewHash() HashValue { return HashValue{hash.New(&t.space.workspace)} }

// Type implements Value.
func (h HashValue) Type() Type { return Hash }

// Encoding implements Value. The names are those of Redis 7.0, plus listpackex from 7.4.
func (h HashValue) Encoding() string {
	switch {
	case !h.Small():
		return "hashtable"
	case h.Timed():
		return "listpackex"
	}
	return "listpack"
}

// Clone implements Value.
func (h HashValue) Clone() Value { return HashValue{h.Map.Clone()} }

// HashView reads a hash at its View's instant, hiding expired fields. If a result includes a field
// that is due but whose deadline log time has not yet reached, View.TickNeeded reports true. An
// absent key reads as an empty hash. Results are valid until the next write.
type HashView struct {
	v *View
	m *hash.Map // nil for an absent key
}

// FindHash returns the hash at key. The error is resp.ErrWrongType if the key holds another type.
func FindHash(v *View, key []byte) (HashView, error) {
	h, _, err := Find[HashValue](v, key)
	return HashView{v, h.Map}, err
}

// Exists reports whether the key exists.
func (h HashView) Exists() bool { return h.m != nil }

// Len returns the number of fields.
func (h HashView) Len() int {
	if h.m == nil {
		return 0
	}
	h.checkPendingExpiry()
	h.v.Spend(deadlineScanSteps(h.m))
	return h.m.Count(h.v.at.Logged)
}

// checkPendingExpiry makes View.TickNeeded report true if any field's deadline has passed on the
// reader's clock (Instant.Now) but not yet in log time (Instant.Logged).
func (h HashView) checkPendingExpiry() {
	if at := h.v.at; at.Now > at.Logged && h.m.Due(at.Logged, at.Now) {
		h.v.tickNeeded = true
	}
}

// Get returns a field.
func (h HashView) Get(name []byte) (f hash.Field, ok bool) {
	if h.m == nil {
		return f, false
	}
	h.spendOnLookup()
	f, ok = h.m.Get(name, h.v.at.Logged)
	if f.Expires != 0 && f.Expires <= h.v.at.Now {
		h.v.tickNeeded = true
	}
	return f, ok
}

// Each calls fn for every field, in the hash's order.
func (h HashView) Each(fn func(hash.Field)) {
	if h.m == nil {
		return
	}
	h.checkPendingExpiry()
	h.v.Spend(h.m.Len())
	h.m.Each(h.v.at.Logged, func(f hash.Field) bool {
		fn(f)
		return true
	})
}

// Scan is like hash.Map.Scan at the View's instant.
func (h HashView) Scan(cursor uint64, count int, fn func(hash.Field)) (next uint64) {
	if h.m == nil {
		return 0
	}
	h.checkPendingExpiry()
	if h.m.Expiring() > 0 { // charge for the expired fields, which fn never sees
		h.v.Spend(min(count, h.m.Len()-h.m.Count(h.v.at.Logged)))
	}
	return h.m.Scan(cursor, count, h.v.at.Logged, fn)
}

// Pick returns a Picker for selecting fields by rank. The hash must exist.
func (h HashView) Pick() hash.Picker {
	h.checkPendingExpiry()
	if h.m.Small() {
		h.v.Spend(h.m.Len())
	}
	return h.m.Pick(h.v.at.Logged)
}

// HashEdit modifies or creates a hash. Call Done after the last change.
type HashEdit struct {
	HashView
	t       *Txn
	key     []byte
	entry   Entry // the entry before the change; zero if the key was absent
	changed bool
}

// EditHash opens the hash at key for writing. The first change creates it if it is absent. The
// error is resp.ErrWrongType if the key holds another type.
func EditHash(t *Txn, key []byte) (h HashEdit, err error) {
	h = HashEdit{HashView: HashView{v: &t.View}, t: t, key: key}
	e, ok := t.Get(key)
	if !ok {
		return h, nil
	}
	value, ok := e.Value().(HashValue)
	if !ok {
		return h, resp.ErrWrongType
	}
	h.entry, h.m = e, value.Map
	return h, nil
}

func (h *HashEdit) makeWritable() {
	switch {
	case h.changed:
		return
	case h.m == nil:
		h.m = hash.New(&h.t.space.workspace)
	default:
		h.m = h.t.edit(h.entry).obj.value.(HashValue).Map
	}
	h.changed = true
}

// Set stores a field and reports whether it is new. f must not alias the hash, and its deadline, if
// any, must be in the future.
func (h *HashEdit) Set(f hash.Field) (created bool) {
	h.makeWritable()
	h.spendOnChange(f.Name)
	h.recordExpiredField(f.Name)
	h.t.effects.recordFieldWrite(f.Name, true)
	if f.Expires != 0 {
		h.t.space.fieldExpiries++
	}
	small := h.m.Small()
	created = h.m.Set(f, h.t.at.Logged, &h.t.space.limits.Hash)
	if small && !h.m.Small() { // the hash was converted to a table
		h.t.Spend(h.m.Len() * fieldChangeSteps)
	}
	return created
}

// Delete removes a field and reports whether it existed.
func (h *HashEdit) Delete(name []byte) bool {
	if _, ok := h.Get(name); !ok {
		return false
	}
	h.makeWritable()
	h.spendOnChange(name)
	h.t.effects.recordFieldWrite(name, false)
	return h.m.Delete(name, h.t.at.Logged)
}

// SetExpiry sets an existing field's deadline in log time; 0 clears it. A past deadline removes the
// field.
func (h *HashEdit) SetExpiry(name []byte, expires int64) {
	if h.t.expired(Deadline(expires)) {
		h.Delete(name)
		return
	}
	h.makeWritable()
	if expires != 0 {
		h.t.space.fieldExpiries++
	}
	h.t.effects.recordFieldWrite(name, false)
	h.spendOnChange(name)
	if f, ok := h.Get(name); ok && f.Expires != expires { // the value moves to another record
		h.t.Spend(fieldChangeSteps + (len(name)+len(f.Value))/8)
	}
	h.m.SetExpiry(name, expires, h.t.at.Logged)
}

// Done stores the changes. If no live fields remain, it removes the key and returns true.
func (h *HashEdit) Done() (removed bool) {
	if !h.changed {
		return false
	}
	h.t.Spend(2 * deadlineScanSteps(h.m))
	live, existed := h.m.Count(h.t.at.Logged) > 0, h.entry.obj != nil
	switch {
	case live && existed:
		h.t.Changed(h.key)
	case live:
		h.t.Set(h.key, HashValue{h.m}, 0)
	case existed:
		if h.m.Expiring() > 0 { // downstream replicas still have the expired fields
			h.t.Effect("DEL", h.key, Hash)
		}
		h.t.drop(h.key)
		return true
	}
	return false
}

// removeFields removes up to limit expired fields from a hash. Clients cannot observe this, so the
// version is unchanged.
func (t *Txn) removeFields(key []byte, limit int) (removed int) {
	if t.space.mask.hides(key) {
		return t.removeHiddenFields(key, limit)
	}
	e, ok := t.Get(key)
	if !ok {
		panic("keyspace: field deadline index refers to a missing hash")
	}
	e = t.edit(e)
	value := e.obj.value.(HashValue)
	if removed = t.removeDueFields(key, value, limit); removed == 0 {
		panic("keyspace: field deadline index refers to a hash with no expired field")
	}
	t.emit(Expired, key) // the earlier event covered only the first field to expire
	t.Notify(Hashes, "hexpired", key)
	t.recount(key, e, e.meta().version)
	return removed
}

// HashGrowth returns the extra bytes needed to convert the hash at key to a table, and to give the
// hash its first field deadline. Both are 0 if the key is not a hash.
func HashGrowth(v *View, key []byte) (conversion, expiry int) {
	if e, ok := v.Peek(key); ok {
		if h, is := e.Value().(HashValue); is {
			return h.ConversionGrowth(), h.ExpiryGrowth()
		}
	}
	return 0, 0
}

// TimedHashGrowth is like HashGrowth for a command that both converts the hash to a table and sets
// its first field deadline.
func TimedHashGrowth(v *View, key []byte) int {
	if e, ok := v.Peek(key); ok {
		if h, is := e.Value().(HashValue); is {
			return h.TimedConversionGrowth() + 2*h.ExpiryGrowth()
		}
	}
	return 0
}
