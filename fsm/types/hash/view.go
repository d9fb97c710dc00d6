package hash

import (
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/resp"
)

// View reads a hash at its View's instant, hiding expired fields. If a result includes a field
// that is due but whose deadline log time has not yet reached, View.TickNeeded reports true. An
// absent key reads as an empty hash. Results are valid until the next write.
type View struct {
	v *keyspace.View
	m *Map // nil for an absent key
}

// Find returns the hash at key. The error is resp.ErrWrongType if the key holds another type.
func Find(v *keyspace.View, key []byte) (View, error) {
	h, _, err := keyspace.Find[*Map](v, key)
	return View{v, h}, err
}

// Exists reports whether the key exists.
func (h View) Exists() bool { return h.m != nil }

// Len returns the number of fields.
func (h View) Len() int {
	if h.m == nil {
		return 0
	}
	h.v.WatchMembers(h.m)
	h.v.Spend(h.m.DeadlineScanSteps())
	return h.m.Count(h.v.Logged())
}

// Get returns a field.
func (h View) Get(name []byte) (f Field, ok bool) {
	if h.m == nil {
		return f, false
	}
	h.spendOnLookup()
	f, ok = h.m.Get(name, h.v.Logged())
	h.v.WatchDeadline(f.Expires)
	return f, ok
}

// Each calls fn for every field, in the hash's order.
func (h View) Each(fn func(Field)) {
	if h.m == nil {
		return
	}
	h.v.WatchMembers(h.m)
	h.v.Spend(h.m.Len())
	h.m.Each(h.v.Logged(), func(f Field) bool {
		fn(f)
		return true
	})
}

// Scan is like Map.Scan at the View's instant.
func (h View) Scan(cursor uint64, count int, fn func(Field)) (next uint64) {
	if h.m == nil {
		return 0
	}
	h.v.WatchMembers(h.m)
	if h.m.Expiring() > 0 { // charge for the expired fields, which fn never sees
		h.v.Spend(min(count, h.m.Len()-h.m.Count(h.v.Logged())))
	}
	return h.m.Scan(cursor, count, h.v.Logged(), fn)
}

// Pick returns a Picker for selecting fields by rank. The hash must exist.
func (h View) Pick() Picker {
	h.v.WatchMembers(h.m)
	if h.m.Small() {
		h.v.Spend(h.m.Len())
	}
	return h.m.Pick(h.v.Logged())
}

// Editor modifies or creates a hash. Call Done after the last change.
type Editor struct {
	View
	t        *keyspace.Txn
	key      []byte
	entry    keyspace.Entry // the entry before the change; zero if the key was absent
	existed  bool
	writable bool // m may be modified
	changed  bool
	names    [][]byte // the changed fields, if notifications need them
}

// Edit opens the hash at key for writing. The first change creates it if it is absent. The
// error is resp.ErrWrongType if the key holds another type.
func Edit(t *keyspace.Txn, key []byte) (h Editor, err error) {
	h = Editor{View: View{v: &t.View}, t: t, key: key}
	e, ok := t.Get(key)
	if !ok {
		return h, nil
	}
	if e.Type() != TypeID {
		return h, resp.ErrWrongType
	}
	if h.entry, h.existed, h.writable = e, true, e.Inline(); h.writable { // a copy is cheaper than a read-only value
		h.m = t.EditEntry(e).(*Map)
	} else {
		h.m = e.Value().(*Map)
	}
	return h, nil
}

func (h *Editor) makeWritable() {
	switch {
	case h.writable:
	case h.m == nil:
		h.m = New(h.t.Workspace())
	default:
		h.m = h.t.EditEntry(h.entry).(*Map)
	}
	h.writable, h.changed = true, true
}

// Set stores a field and reports whether it is new. f must not alias the hash, and its deadline, if
// any, must be in the future.
func (h *Editor) Set(f Field) (created bool) {
	h.makeWritable()
	h.spendOnChange(f.Name)
	h.recordExpiredField(f.Name)
	h.record(f.Name, true)
	if f.Expires != 0 {
		h.t.CountMemberDeadline()
	}
	small := h.m.Small()
	created = h.m.Set(f, h.t.Logged(), LimitsAt(h.v))
	if small && !h.m.Small() { // the hash was converted to a table
		h.t.Spend(h.m.Len() * fieldChangeSteps)
	}
	return created
}

// record notes a changed field for the backlog and for Notify. name must stay valid until then.
func (h *Editor) record(name []byte, set bool) {
	h.t.Effects().RecordField(name, set)
	if h.t.NotifiesFields() {
		h.names = append(h.names, name)
	}
}

// Notify publishes an event for the changed fields, followed by "del" if the key is gone.
func (h *Editor) Notify(event string, gone bool) {
	h.t.NotifyFields(event, h.key, h.names)
	if gone {
		h.t.Notify(keyspace.Generic, "del", h.key)
	}
}

// recordExpiredField writes an HDEL to the backlog if the field about to be overwritten has expired.
func (h *Editor) recordExpiredField(name []byte) {
	if h.t.Effects() == nil || h.m.Expiring() == 0 {
		return
	}
	if old, stored := h.m.Get(name, 0); stored && h.t.Expired(keyspace.Deadline(old.Expires)) {
		h.t.RecordExpiredMember(h.key, TypeID, name)
	}
}

// Delete removes a field and reports whether it existed.
func (h *Editor) Delete(name []byte) bool {
	if _, ok := h.Get(name); !ok {
		return false
	}
	h.makeWritable()
	h.spendOnChange(name)
	h.record(name, false)
	return h.m.Delete(name, h.t.Logged())
}

// Expire is Delete for a field that a command gives a past deadline.
func (h *Editor) Expire(name []byte) {
	if h.Delete(name) {
		h.t.CountExpiredMember()
	}
}

// SetExpiry sets an existing field's deadline in log time; 0 clears it. A past deadline removes the
// field.
func (h *Editor) SetExpiry(name []byte, expires int64) {
	if h.t.Expired(keyspace.Deadline(expires)) {
		h.Delete(name)
		return
	}
	h.makeWritable()
	if expires != 0 {
		h.t.CountMemberDeadline()
	}
	h.record(name, false)
	h.spendOnChange(name)
	if f, ok := h.Get(name); ok && f.Expires != expires { // the value moves to another record
		h.t.Spend(fieldChangeSteps + (len(name)+len(f.Value))/8)
	}
	h.m.SetExpiry(name, expires, h.t.Logged())
}

// Done stores the changes. If no live fields remain, it removes the key and returns true.
func (h *Editor) Done() (removed bool) {
	if !h.changed {
		return false
	}
	h.t.Spend(2 * h.m.DeadlineScanSteps())
	live := h.m.Count(h.t.Logged()) > 0
	switch {
	case live && h.existed:
		h.t.Changed(h.key)
	case live:
		h.t.Set(h.key, h.m, 0)
	case h.existed:
		if h.m.Expiring() > 0 { // downstream replicas still have the expired fields
			h.t.Effect("DEL", h.key, TypeID)
		}
		h.t.Delete(h.key)
		return true
	}
	return false
}

// conversionGrowth returns the extra bytes needed to convert the hash at key to a table, and to give the
// hash its first field deadline. Both are 0 if the key is not a hash.
func conversionGrowth(v *keyspace.View, key []byte) (conversion, expiry int) {
	if e, ok := v.Peek(key); ok {
		if h, is := e.Value().(*Map); is {
			return h.ConversionGrowth(), h.ExpiryGrowth()
		}
	}
	return 0, 0
}

// timedConversionGrowth is like conversionGrowth for a command that both converts the hash to a table and sets
// its first field deadline.
func timedConversionGrowth(v *keyspace.View, key []byte) int {
	if e, ok := v.Peek(key); ok {
		if h, is := e.Value().(*Map); is {
			return h.TimedConversionGrowth() + 2*h.ExpiryGrowth()
		}
	}
	return 0
}

// Costs of accessing a field in a large hash.
const (
	fieldLookupSteps = 5
	fieldChangeSteps = 20
)

// spendOnLookup charges for finding a field. A small hash is searched linearly.
func (h View) spendOnLookup() {
	if h.m.Small() {
		h.v.Spend(h.m.Len() / 3)
	} else {
		h.v.Spend(fieldLookupSteps)
	}
}

// spendOnChange charges for finding and changing a field.
func (h View) spendOnChange(name []byte) {
	switch {
	case h.m.Small():
		h.v.Spend(h.m.Len()/3 + h.m.Size()/1024 + h.m.DeadlineScanSteps())
	case h.m.Expiring() > 0: // an expiring field is stored in two additional tables
		h.v.Spend(3 * (fieldChangeSteps + len(name)/16))
	default:
		h.v.Spend(fieldChangeSteps + len(name)/16)
	}
}
