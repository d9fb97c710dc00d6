package hash

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// expiringField decodes a record of Map.expiring.
func expiringField(r dict.Record) Field {
	return Field{Name: r.Key, Value: r.Data[timeSize:], Expires: int64(binary.LittleEndian.Uint64(r.Data))}
}

// putExpiring adds a field with an expiry time to a large hash. The field must not exist.
func (m *Map) putExpiring(f Field) {
	if m.due == nil {
		m.expiring, m.due = dict.New(), dict.New()
	}
	c := &m.ws.Cursor
	var buf [timeSize]byte
	c.Seek(m.expiring, m.ws.Position(f.Name), f.Name, nil)
	c.Put(f.Name, encodeTime(f.Expires, &buf), f.Value, nil)
	c.Seek(m.due, uint64(f.Expires), f.Name, nil)
	c.Put(f.Name, nil, nil, nil)
	m.bytes += expiringCost(len(f.Name), len(f.Value))
}

func expiringCost(name, value int) int { return cost(name, timeSize+value) + cost(name, 0) }

// takeExpiring removes an expiring field from a large hash. Only Expires is set in the result.
func (m *Map) takeExpiring(name []byte) (f Field, ok bool) {
	if m.due == nil {
		return Field{}, false
	}
	c := &m.ws.Cursor
	if !c.Seek(m.expiring, m.ws.Position(name), name, nil) {
		return Field{}, false
	}
	f = expiringField(c.Record())
	m.bytes -= expiringCost(len(name), len(f.Value))
	f = Field{Expires: f.Expires}
	c.Delete()
	c.Seek(m.due, uint64(f.Expires), name, nil)
	c.Delete()
	if m.due.Len() == 0 {
		m.expiring, m.due = nil, nil
	}
	return f, true
}

// SetExpiry sets the expiry of an existing field. expires must be after now, or 0 to clear it.
func (m *Map) SetExpiry(name []byte, expires, now int64) {
	f, ok := m.Get(name, now)
	if !ok || f.Expires == expires {
		return
	}
	f = Field{Name: name, Value: bigcopy.Clone(f.Value), Expires: expires}
	if !m.Small() {
		m.put(f, now)
	} else {
		m.setSmall(f, now)
	}
}

// Times returns the earliest and latest expiry times of the stored fields. first is 0 if no field
// expires; last is 0 if some field never expires.
func (m *Map) Times() (first, last int64) {
	if !m.Small() {
		if m.due == nil {
			return 0, 0
		}
		at, _, _ := m.due.Min()
		first = int64(at)
		if m.large.Len() == 0 {
			at, _, _ = m.due.At(m.due.Len() - 1)
			last = int64(at)
		}
		return first, last
	}
	persistent := false
	m.eachTime(func(expires int64) {
		switch {
		case expires == 0:
			persistent = true
		case first == 0:
			first, last = expires, expires
		default:
			first, last = min(first, expires), max(last, expires)
		}
	})
	if persistent {
		last = 0
	}
	return first, last
}

// eachTime calls fn with each field's expiry time. It does nothing unless the hash is small and
// timed.
func (m *Map) eachTime(fn func(expires int64)) {
	for at := 0; m.timed && at < len(m.small); {
		var f Field
		f, at = m.next(at)
		fn(f.Expires)
	}
}

// Expiring returns the number of stored fields that have an expiry time.
func (m *Map) Expiring() (n int) {
	if m.due != nil {
		return m.due.Len()
	}
	m.eachTime(func(expires int64) {
		if expires != 0 {
			n++
		}
	})
	return n
}

// Due reports whether any stored field expires in (after, until].
func (m *Map) Due(after, until int64) (any bool) {
	if !m.Small() {
		return m.due != nil && m.due.CountRange(uint64(after)+1, uint64(until)+1) > 0
	}
	m.eachTime(func(expires int64) {
		any = any || after < expires && expires <= until
	})
	return any
}

// Expired returns the most recent field expiry time at or before now, counting fields that have
// already been removed. The result changes when a field expires, not when it is removed.
func (m *Map) Expired(now int64) (latest int64) {
	latest = m.lastExpiry
	if n := m.countExpired(now); n > 0 {
		at, _, _ := m.due.At(n - 1)
		latest = max(latest, int64(at))
	}
	m.eachTime(func(expires int64) {
		if expires <= now {
			latest = max(latest, expires)
		}
	})
	return latest
}

// RemoveDue removes up to limit expired fields and returns their number. A large hash removes the
// oldest first. If onRemove is not nil, it is called with each name and must not retain it.
func (m *Map) RemoveDue(now int64, limit int, onRemove func(name []byte)) (removed int) {
	if m.Small() {
		return m.removeSmall(now, limit, onRemove)
	}
	for ; removed < limit && m.due != nil; removed++ {
		at, r, _ := m.due.Min()
		if int64(at) > now {
			break
		}
		if onRemove != nil {
			onRemove(r.Key)
		}
		m.takeExpiring(bigcopy.Clone(r.Key))
		m.lastExpiry = max(m.lastExpiry, int64(at))
	}
	return removed
}

// Backdate implements keyspace.Expiring.
func (m *Map) Backdate(to int64) {
	var first Field
	if m.Small() {
		m.all(func(f Field) bool {
			if f.Expires != 0 && f.Expires != to && (first.Expires == 0 || f.Expires < first.Expires) {
				first = f
			}
			return true
		})
	} else {
		at, r, _ := m.due.Min()
		if int64(at) == to {
			_, r, _ = m.due.At(m.due.CountRange(0, at+1))
		}
		first.Name = r.Key
	}
	m.SetExpiry(bigcopy.Clone(first.Name), to, 0) // at time 0, every field is live
}

func (m *Map) removeSmall(now int64, limit int, onRemove func(name []byte)) (removed int) {
	for at := 0; m.timed && at < len(m.small) && removed < limit; {
		f, end := m.next(at)
		if f.alive(now) {
			at = end
			continue
		}
		if onRemove != nil {
			onRemove(f.Name)
		}
		m.lastExpiry = max(m.lastExpiry, f.Expires)
		m.small = m.small.Splice(at, end)
		m.n--
		removed++
	}
	return removed
}
