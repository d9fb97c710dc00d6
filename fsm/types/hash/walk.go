package hash

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// Each calls fn for every live field in order until fn returns false.
func (m *Map) Each(now int64, fn func(Field) bool) {
	m.all(func(f Field) bool { return !f.alive(now) || fn(f) })
}

// Names implements keyspace.Expiring.
func (m *Map) Names(yield func(name []byte) bool) {
	m.all(func(f Field) bool { return yield(f.Name) })
}

// all is like Each but includes expired fields.
func (m *Map) all(fn func(Field) bool) {
	if m.Small() {
		for at := 0; at < len(m.small); {
			var f Field
			if f, at = m.next(at); !fn(f) {
				return
			}
		}
		return
	}
	more := true
	m.table(new(dict.Table)).Ascend(0, func(_ uint64, r dict.Record) bool {
		more = fn(Field{Name: r.Key, Value: r.Data})
		return more
	})
	if more && m.expiring != nil {
		m.expiring.Ascend(0, func(_ uint64, r dict.Record) bool { return fn(expiringField(r)) })
	}
}

// Scan calls fn for about count fields starting at cursor and returns the next cursor, or 0 when
// done. A small hash is returned in one call, as in Redis. Cursors are valid on every node. A field
// that exists throughout the scan is returned even if its expiry changes.
func (m *Map) Scan(cursor uint64, count int, now int64, fn func(Field)) (next uint64) {
	if m.Small() {
		m.Each(now, func(f Field) bool {
			fn(f)
			return true
		})
		return 0
	}
	large := m.table(new(dict.Table))
	next = pageEnd(large, cursor, count)
	if m.expiring != nil {
		if end := pageEnd(m.expiring, cursor, count); end != 0 && (next == 0 || end < next) {
			next = end
		}
	}
	below := func(pos uint64) bool { return next == 0 || pos < next }
	large.Ascend(cursor, func(pos uint64, r dict.Record) bool {
		if below(pos) {
			fn(Field{Name: r.Key, Value: r.Data})
		}
		return below(pos)
	})
	if m.expiring != nil {
		m.expiring.Ascend(cursor, func(pos uint64, r dict.Record) bool {
			if f := expiringField(r); below(pos) && f.alive(now) {
				fn(f)
			}
			return below(pos)
		})
	}
	return next
}

// pageEnd returns the position at which a scan resumes after visiting count records, or 0 at the
// end of the table. It never splits a run of equal positions.
func pageEnd(t *dict.Table, from uint64, count int) uint64 {
	return t.Scan(from, count, func(dict.Record) {})
}

// Picker indexes the live fields of a hash for uniform random sampling. It is valid until the next
// write.
type Picker struct {
	m       *Map
	now     int64
	offsets []int // field offsets, for a small hash
	dead    int   // expired fields, for a large hash
}

// Pick returns a Picker for the fields that are live at now.
func (m *Map) Pick(now int64) Picker {
	p := Picker{m: m, now: now}
	if !m.Small() {
		p.dead = m.countExpired(now)
		return p
	}
	p.offsets = make([]int, 0, m.n)
	for at := 0; at < len(m.small); {
		f, end := m.next(at)
		if f.alive(now) {
			p.offsets = append(p.offsets, at)
		}
		at = end
	}
	return p
}

// Len returns the number of live fields.
func (p *Picker) Len() int {
	if !p.m.Small() {
		return p.m.Len() - p.dead
	}
	return len(p.offsets)
}

// At returns live field i in O(log n).
func (p *Picker) At(i int) Field {
	m := p.m
	if m.Small() {
		f, _ := m.next(p.offsets[i])
		return f
	}
	large := m.table(new(dict.Table))
	if i < large.Len() {
		_, r, _ := large.At(i)
		return Field{Name: r.Key, Value: r.Data}
	}
	_, r, _ := m.due.At(i - large.Len() + p.dead) // skip the expired fields
	f, _ := m.fetch(r.Key)
	return f
}
