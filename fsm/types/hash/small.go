package hash

import (
	"encoding/binary"

	"github.com/raftkv/raftkv/fsm/internal/base/pack"
)

// timeSize is the size of an encoded expiry time.
const timeSize = 8

// stride returns the number of items per field in a small hash.
func (m *Map) stride() int {
	if m.timed {
		return 3
	}
	return 2
}

// next returns the field of a small hash at offset at, and the offset of the next field.
func (m *Map) next(at int) (f Field, end int) {
	f.Name, at = m.small.Next(at)
	f.Value, at = m.small.Next(at)
	if m.timed {
		var t []byte
		if t, at = m.small.Next(at); len(t) == timeSize {
			f.Expires = int64(binary.LittleEndian.Uint64(t))
		}
	}
	return f, at
}

// encodeTime encodes an expiry time for a small hash.
func encodeTime(expires int64, buf *[timeSize]byte) []byte {
	if expires == 0 {
		return nil
	}
	binary.LittleEndian.PutUint64(buf[:], uint64(expires))
	return buf[:]
}

// appendSmall appends f to s in m's small encoding.
func (m *Map) appendSmall(s pack.Seq, f Field) pack.Seq {
	if !m.timed {
		return s.Append(f.Name, f.Value)
	}
	var buf [timeSize]byte
	return s.Append(f.Name, f.Value, encodeTime(f.Expires, &buf))
}

// setSmall sets a field of a small hash. An expired field is removed and re-added at the end.
func (m *Map) setSmall(f Field, now int64) (created bool) {
	if f.Expires != 0 {
		m.addTimes()
	}
	at, value, found := m.small.Find(f.Name, m.stride())
	if found {
		old, end := m.next(at)
		switch {
		case !old.alive(now):
			m.lastExpiry = max(m.lastExpiry, old.Expires)
			m.small = m.small.Splice(at, end)
			m.n--
		case m.timed:
			var buf [timeSize]byte
			m.small = m.small.Splice(value, end, f.Value, encodeTime(f.Expires, &buf))
			return false
		default:
			m.small = m.small.Splice(value, end, f.Value)
			return false
		}
	}
	m.small = m.appendSmall(m.small, f)
	m.n++
	return true
}

// addTimes converts a small hash to the timed encoding.
func (m *Map) addTimes() {
	if m.timed {
		return
	}
	old := *m
	m.timed = true
	m.small = make(pack.Seq, 0, len(old.small)+m.Len()+timeSize)
	for at := 0; at < len(old.small); {
		var f Field
		f, at = old.next(at)
		m.small = m.appendSmall(m.small, f)
	}
}

// ExpiryGrowth returns how much Size grows when the hash gets its first field expiry, which adds an
// empty expiry slot to every field of a small hash. It excludes the bytes of the new timestamp.
func (m *Map) ExpiryGrowth() int {
	if !m.Small() || m.timed {
		return 0
	}
	return m.Len()
}
