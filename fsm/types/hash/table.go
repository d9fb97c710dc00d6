package hash

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// One long value makes a hash large, so many large hashes have only a few fields. Between writes, such a hash
// keeps its table bare; see dict.Table.Bare. Neither Size nor any price depends on that.

// table returns the fields without expiry of a large hash, for reading. It opens a bare table in buf.
func (m *Map) table(buf *dict.Table) *dict.Table {
	if m.bare {
		return buf.Open(m.small, int(m.n))
	}
	return m.large
}

// openTable sets m.large before a write to a large hash.
func (m *Map) openTable() {
	if m.bare {
		m.large, m.small, m.n, m.bare = m.ws.Open(m.small, int(m.n)), nil, 0, false
	}
}

// closeTable makes the table bare again after a write, if possible.
func (m *Map) closeTable() {
	if t := m.large; m.makeBare() {
		m.ws.Recycle(t)
	}
}

// makeBare replaces m.large by its page if possible, and reports whether it did.
func (m *Map) makeBare() bool {
	if page, ok := m.large.Bare(); ok && m.due == nil {
		m.large, m.small, m.n, m.bare = nil, page, int32(m.large.Len()), true
	}
	return m.bare
}
