// Package hash implements the Redis hash type, with optional per-field expiry. A small hash is a
// packed sequence in insertion order; a large hash is a table in hash order. The encoding depends
// on history, so it is replicated state: snapshots preserve it, and all replicas order fields
// alike. Commands reach a Map through a View or an Editor. See DESIGN.md.
//
// The methods of Map take the current time as now and treat expired fields as absent. Only Size and Len count
// expired fields that are still stored.
package hash

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
)

// Limits bound a small hash: hash-max-listpack-entries, and hash-max-listpack-value in bytes. They
// are checked whenever a field is set.
type Limits struct{ Entries, Value int }

// Field is a hash field.
type Field struct {
	Name, Value []byte
	// Expires is the expiry time in Unix milliseconds, on the same clock as now, or 0 for none.
	Expires int64
}

func (f *Field) alive(now int64) bool { return f.Expires == 0 || f.Expires > now }

// Map is a Redis hash. Slices returned by its methods alias its storage and are valid until the
// next write.
type Map struct {
	ws    *dict.Workspace
	small pack.Seq    // alternating names and values, or the page of a bare table; nil if large is set
	large *dict.Table // fields without expiry; nil if the hash is small or bare
	bytes int         // memory of the records if the hash is large
	n     int32       // number of fields in small
	bare  bool        // the hash is large, and none of its fields expires; see table.go
	// timed is set if each value in small is followed by an expiry item of 0 or 8 bytes. As in
	// Redis, it is never cleared.
	timed bool
	// lastExpiry is the latest expiry time among fields removed by expiry.
	lastExpiry int64
	// In a large hash, expiring holds the fields that have an expiry, with the time prefixed to the
	// value, and due indexes them by time. Both are nil if there are no such fields.
	expiring, due *dict.Table
}

// New returns an empty small hash.
func New(ws *dict.Workspace) *Map { return &Map{ws: ws} }

// Len returns the number of stored fields, including expired fields.
func (m *Map) Len() int {
	switch {
	case m.large == nil:
		return int(m.n)
	case m.due != nil:
		return m.large.Len() + m.due.Len()
	}
	return m.large.Len()
}

// Count returns the number of live fields.
func (m *Map) Count(now int64) int {
	if !m.timed {
		return m.Len() - m.countExpired(now)
	}
	n := 0
	for at := 0; at < len(m.small); {
		var f Field
		if f, at = m.next(at); f.alive(now) {
			n++
		}
	}
	return n
}

// countExpired returns the number of expired fields that a large hash still stores.
func (m *Map) countExpired(now int64) int {
	if m.due == nil {
		return 0
	}
	return m.due.CountRange(0, uint64(now)+1)
}

// Small reports whether the hash uses the packed encoding.
func (m *Map) Small() bool { return m.large == nil && !m.bare }

// Timed reports whether a small hash has ever had a field with an expiry time.
func (m *Map) Timed() bool { return m.timed }

// MayExpire reports, in constant time, whether any field may have an expiry time.
func (m *Map) MayExpire() bool { return m.timed || m.due != nil }

// Size estimates the hash's memory in bytes. It is the same on every replica.
func (m *Map) Size() int {
	const headerSize = 128
	if m.Small() {
		return headerSize + len(m.small)
	}
	return headerSize + m.bytes
}

// Get returns the named field if it is live.
func (m *Map) Get(name []byte, now int64) (f Field, ok bool) {
	if !m.Small() {
		f, ok = m.fetch(name)
	} else if at, _, found := m.small.Find(name, m.stride()); found {
		f, _ = m.next(at)
		ok = true
	}
	if !ok || !f.alive(now) {
		return Field{}, false
	}
	return f, true
}

// fetch returns a field of a large hash, even if it has expired.
func (m *Map) fetch(name []byte) (f Field, ok bool) {
	pos := m.ws.Position(name)
	if r, ok := m.table(new(dict.Table)).Get(pos, name); ok {
		return Field{Name: r.Key, Value: r.Data}, true
	}
	if m.expiring != nil {
		if r, ok := m.expiring.Get(pos, name); ok {
			return expiringField(r), true
		}
	}
	return Field{}, false
}

// Set stores f and reports whether it is new. f must not alias the hash, and a nonzero f.Expires
// must be after now.
func (m *Map) Set(f Field, now int64, limits *Limits) (created bool) {
	if m.Small() && max(len(f.Name), len(f.Value)) > limits.Value {
		m.convertToLarge()
	}
	if !m.Small() {
		return m.put(f, now)
	}
	created = m.setSmall(f, now)
	entries := min(limits.Entries, pack.MaxMembers)
	switch { // check on updates too, since the limit may have changed
	case int(m.n) > entries && m.Count(now) > entries, len(m.small) > pack.MaxBytes && m.packedSize(now) > pack.MaxBytes:
		m.convertToLarge()
	}
	return created
}

// packedSize returns the encoded size of the live names and values of a small hash. Expired fields
// must not count, even if they are still stored.
func (m *Map) packedSize(now int64) (n int) {
	for at := 0; at < len(m.small); {
		var f Field
		if f, at = m.next(at); f.alive(now) {
			n += pack.Size(len(f.Name)) + pack.Size(len(f.Value))
		}
	}
	return n
}

// put sets a field of a large hash.
func (m *Map) put(f Field, now int64) (created bool) {
	old, exists := m.takeExpiring(f.Name)
	created = !exists || !old.alive(now)
	if exists && created {
		m.lastExpiry = max(m.lastExpiry, old.Expires)
	}
	m.openTable()
	c := &m.ws.Cursor
	persistent := m.ws.Seek(m.large, f.Name)
	if persistent {
		created = false
		value, _ := c.Data()
		m.bytes -= cost(len(f.Name), len(value))
	}
	if f.Expires == 0 {
		c.Put(f.Name, nil, f.Value, nil)
		m.bytes += cost(len(f.Name), len(f.Value))
		m.closeTable()
		return created
	}
	if persistent {
		c.Delete()
	}
	m.putExpiring(f)
	return created
}

// cost returns the memory used by a record.
func cost(key, data int) int { return key + data + dict.RecordCost(key, data) }

// convertToLarge converts a small hash to the large encoding.
func (m *Map) convertToLarge() {
	old := *m
	*m = Map{ws: m.ws, large: m.ws.Open(nil, 0), lastExpiry: m.lastExpiry}
	for at := 0; at < len(old.small); {
		var f Field
		f, at = old.next(at)
		m.put(f, 0)
	}
}

// ConversionGrowth bounds the increase in Size from converting to the large encoding.
func (m *Map) ConversionGrowth() int {
	switch {
	case !m.Small():
		return 0
	case m.timed:
		return m.TimedConversionGrowth()
	}
	return m.Len()*(dict.RecordCost(0, 0)+1) + len(m.small)/10
}

// TimedConversionGrowth is like ConversionGrowth for expiring fields, which need a second record.
func (m *Map) TimedConversionGrowth() int {
	if !m.Small() {
		return 0
	}
	return m.Len()*2*(dict.RecordCost(0, 0)+2) + len(m.small)*6/5
}

// Delete removes a field and reports whether it was live. A large hash stays large.
func (m *Map) Delete(name []byte, now int64) bool {
	if _, ok := m.Get(name, now); !ok {
		return false
	}
	if m.Small() {
		at, _, _ := m.small.Find(name, m.stride())
		_, end := m.next(at)
		m.small = m.small.Splice(at, end)
		m.n--
		return true
	}
	if _, ok := m.takeExpiring(name); ok {
		return true
	}
	m.openTable()
	defer m.closeTable()
	c := &m.ws.Cursor
	m.ws.Seek(m.large, name)
	value, _ := c.Data()
	m.bytes -= cost(len(name), len(value))
	return c.Delete()
}

// clone returns a writable copy. m must not be modified afterwards. A large hash is cloned in
// constant time.
func (m *Map) clone() *Map {
	c := *m
	if m.Small() {
		c.small = bytes.Clone(m.small)
		return &c
	}
	c.large, c.small, c.n, c.bare = m.table(new(dict.Table)).Fork(), nil, 0, false
	if m.due != nil {
		c.expiring, c.due = m.expiring.Fork(), m.due.Fork()
	}
	return &c
}

// Track records all further changes in log, which must be active.
func (m *Map) Track(log *dict.UndoLog) {
	m.openTable()
	before := *m
	before.small = log.Copy(m.small)
	for _, t := range [...]*dict.Table{m.large, m.expiring, m.due} {
		t.Track(log)
	}
	log.OnUndo(func() {
		*m = before
		m.small = bytes.Clone(before.small)
	})
}
