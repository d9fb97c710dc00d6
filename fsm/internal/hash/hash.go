// Package hash is the value of a Redis hash: fields with values, some of which expire. A
// small hash is one piece of memory, in the order in which the fields were added. A large
// one is a table, in the order of the fields' hashes. Which of the two it is follows from
// its history, so it is part of the state: snapshots keep it, and the order of fields is
// the same on all replicas. It knows no keys, no commands, no replies and no clock.
//
// Methods are told the time as now. A field that has expired by then does not exist for
// them. Only Size and Len show whether it is still stored.
package hash

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/fsm/internal/pack"
)

// Limits say up to what size a hash is small: hash-max-listpack-entries, and
// hash-max-listpack-value in bytes. They are checked when a field is set.
type Limits struct{ Entries, Value int }

// Field is a field with its value and expiry time.
type Field struct {
	Name, Value []byte
	// Expires is when the field expires, in Unix milliseconds by the same clock as now, 0
	// for never.
	Expires int64
}

// alive says whether the field exists at this time.
func (f *Field) alive(now int64) bool { return f.Expires == 0 || f.Expires > now }

// Map is the value of a Redis hash. The slices that its methods return point into it and
// are valid until the next change.
type Map struct {
	kit   *dict.Kit
	small pack.Seq               // name, value, name, value …; nil if large is set
	large *dict.Table[dict.None] // nil if the hash is small; else the fields that do not expire
	n     int                    // number of fields if the hash is small
	bytes int                    // what the records take if the hash is large
	// timed says of a small hash that a time follows each value, of 8 bytes or none. Once
	// set it stays so, as in Redis.
	timed bool
	// expired is the latest expiry time of the expired fields that have been removed.
	expired int64
	// fading holds the fields of a large hash that expire, with the time before the
	// value. due holds the same fields in the order of their times. Both are nil while
	// there are none, and cost nothing then.
	fading, due *dict.Table[dict.None]
}

// New returns an empty hash. It is small.
func New(kit *dict.Kit) *Map { return &Map{kit: kit} }

// Len is the number of stored fields, expired ones too.
func (m *Map) Len() int {
	switch {
	case m.large == nil:
		return m.n
	case m.due != nil:
		return m.large.Len() + m.due.Len()
	}
	return m.large.Len()
}

// Count is the number of fields that exist.
func (m *Map) Count(now int64) int {
	if m.large != nil {
		return m.Len() - m.dead(now)
	}
	if !m.timed {
		return m.n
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

// dead is how many expired fields a large hash still stores.
func (m *Map) dead(now int64) int {
	if m.due == nil {
		return 0
	}
	return m.due.CountRange(0, uint64(now)+1)
}

// Small says whether the hash is small.
func (m *Map) Small() bool { return m.large == nil }

// Timed says of a small hash whether one of its fields has ever had an expiry time.
func (m *Map) Timed() bool { return m.timed }

// Size estimates the hash's memory in bytes. It is the same on every replica.
func (m *Map) Size() int {
	const self = 128
	return self + len(m.small) + m.bytes
}

// Lies returns where fields that do not expire are searched: the table of a large hash,
// or the memory of a small one.
func (m *Map) Lies() (large *dict.Table[dict.None], small []byte) { return m.large, m.small }

// Get returns a field.
func (m *Map) Get(name []byte, now int64) (f Field, ok bool) {
	if m.large != nil {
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

// fetch returns a stored field of a large hash.
func (m *Map) fetch(name []byte) (f Field, ok bool) {
	pos := m.kit.Position(name)
	if r, ok := m.large.Get(pos, name); ok {
		return Field{Name: r.Key, Value: r.Data}, true
	}
	if m.fading != nil {
		if r, ok := m.fading.Get(pos, name); ok {
			return fadingField(r), true
		}
	}
	return Field{}, false
}

// Set stores a field with its expiry time, and says whether it is new. Its bytes must not
// point into the hash. The time must be after now.
func (m *Map) Set(f Field, now int64, limits *Limits) (created bool) {
	if m.large == nil && max(len(f.Name), len(f.Value)) > limits.Value {
		m.enlarge()
	}
	if m.large != nil {
		return m.put(f, now)
	}
	created = m.setSmall(f, now)
	entries := min(limits.Entries, pack.MostMembers)
	switch { // also for an existing field: the limit may have changed
	case m.n > entries && m.Count(now) > entries, len(m.small) > pack.Most && m.packed(now) > pack.Most:
		m.enlarge()
	}
	return created
}

// packed is how many bytes the names and values of the existing fields take in a small
// hash. Expired fields must not count, even if they are still stored.
func (m *Map) packed(now int64) (n int) {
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
	old, there := m.takeFading(f.Name)
	created = !there || !old.alive(now)
	if there && created {
		m.expired = max(m.expired, old.Expires)
	}
	c := &m.kit.Cursor
	stays := m.kit.Seek(m.large, f.Name)
	if stays {
		created = false
		value, _ := c.Data()
		m.bytes -= cost(len(f.Name), len(value))
	}
	if f.Expires == 0 {
		c.Put(f.Name, nil, f.Value, nil)
		m.bytes += cost(len(f.Name), len(f.Value))
		return created
	}
	if stays {
		c.Delete()
	}
	m.putFading(f)
	return created
}

// cost is the memory that a record takes.
func cost(key, data int) int { return key + data + dict.RecordCost(key, data) }

// enlarge makes a small hash large.
func (m *Map) enlarge() {
	old := *m
	*m = Map{kit: m.kit, large: dict.New[dict.None](), expired: m.expired}
	for at := 0; at < len(old.small); {
		var f Field
		f, at = old.next(at)
		m.put(f, 0)
	}
}

// Enlarging is how much the hash's Size can grow when it becomes large.
func (m *Map) Enlarging() int {
	if m.timed {
		return m.EnlargingTimed()
	}
	return m.n*(dict.RecordCost(0, 0)+1) + len(m.small)/10
}

// EnlargingTimed is Enlarging for a hash whose fields expire: each has a second record.
func (m *Map) EnlargingTimed() int { return m.n*2*(dict.RecordCost(0, 0)+2) + len(m.small)*6/5 }

// Delete removes a field and says whether it existed. A large hash stays large.
func (m *Map) Delete(name []byte, now int64) bool {
	if _, ok := m.Get(name, now); !ok {
		return false
	}
	if m.large == nil {
		at, _, _ := m.small.Find(name, m.stride())
		_, end := m.next(at)
		m.small = m.small.Splice(at, end)
		m.n--
		return true
	}
	if _, ok := m.takeFading(name); ok {
		return true
	}
	c := &m.kit.Cursor
	m.kit.Seek(m.large, name)
	value, _ := c.Data()
	m.bytes -= cost(len(name), len(value))
	return c.Delete()
}

// Clone returns an equal hash that may be changed without affecting the receiver. The
// receiver must not be changed any more. A small hash is copied, of a large one nothing.
func (m *Map) Clone() *Map {
	c := *m
	if m.large == nil {
		c.small = bytes.Clone(m.small)
		return &c
	}
	c.large = m.large.Fork()
	if m.due != nil {
		c.fading, c.due = m.fading.Fork(), m.due.Fork()
	}
	return &c
}

// Track has all changes from now on noted in a log that is on.
func (m *Map) Track(log *dict.Log) {
	before := *m
	before.small = log.Copy(m.small)
	for _, t := range [...]*dict.Table[dict.None]{m.large, m.fading, m.due} {
		t.Track(log)
	}
	log.Note(func() {
		*m = before
		m.small = bytes.Clone(before.small)
	})
}
