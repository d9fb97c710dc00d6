package keyspace

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// A Mirror is a read-only copy of a Space that shares all of its data. Filling it copies only the
// roots of the tables and leaves the Space untouched, so it costs the writer nothing. It is valid
// until the next write, unless the writer calls Pin first. The zero value is empty, and a Mirror may
// be filled again after Clear.
//
// A Mirror has no creation buckets, so it cannot tell the Version of an absent key.
//
// There may be thousands of databases beyond the base, so those are copied when they are first read, or by Pin.
type Mirror struct {
	// Lock guards the copying of those databases. It may be nil if only one goroutine uses the Mirror.
	Lock interface {
		Lock()
		Unlock()
	}

	space  Space
	source *Space
	// sources holds the source's databases that have keys, and copies their mirrors, followed by spare ones.
	sources, copies []*database
	extra           []*database // the copies beyond the base, sorted by number
	complete        bool        // extra lacks no database that has keys, so the source is not read again

	pinned    bool
	last      uint64 // newest object epoch in the Mirror, if pinned
	allocated int64  // sourceAllocated at the time of Pin
}

// Fill makes m a copy of s. It may run concurrently with other readers of s.
func (m *Mirror) Fill(s *Space) {
	c := &m.space
	if c.workspace = s.workspace; c.unused == nil {
		c.unused, c.mirror = c.newDatabase(-1), m
		c.dbs = slices.Repeat([]*database{c.unused}, BaseDatabases)
	}
	m.source, c.hasher = s, s.hasher
	c.types, c.configs, c.databases, c.catalog = s.types, s.configs, s.databases, s.catalog
	c.counter, c.offline, c.wallOffset, c.accessLog = s.counter, s.offline, s.wallOffset, s.accessLog
	c.mask, c.usage, c.fullSizes, c.guest, c.sharded = s.mask, s.usage, s.fullSizes, s.guest, s.sharded
	c.tier, c.coldCharges, c.spillsExpiring, c.deferral = s.tier, s.coldCharges, s.spillsExpiring, s.deferral
	for db, d := range s.dbs[:BaseDatabases] {
		if d.keys.Len() > 0 {
			c.dbs[db] = m.copy(d)
		}
	}
}

// copy returns a new copy of a database of the source.
func (m *Mirror) copy(d *database) *database {
	if len(m.copies) == len(m.sources) {
		m.copies = append(m.copies, m.space.newDatabase(-1))
	}
	mirror, from := m.copies[len(m.sources)], d.tables()
	m.sources = append(m.sources, d)
	mirror.number, mirror.totals = d.number, d.totals
	for j, t := range mirror.tables() {
		t.Mirror(from[j])
	}
	return mirror
}

// copyOf returns the copy of a database beyond the base.
func (m *Mirror) copyOf(db int) *database {
	if m.Lock != nil {
		m.Lock.Lock()
		defer m.Lock.Unlock()
	}
	i, found := slices.BinarySearchFunc(m.extra, db, compareNumber)
	if !found {
		if m.complete || m.source.db(db).keys.Len() == 0 {
			return m.space.unused
		}
		m.extra = slices.Insert(m.extra, i, m.copy(m.source.db(db)))
	}
	return m.extra[i]
}

// copyAll returns the copies of all databases beyond the base that have keys.
func (m *Mirror) copyAll() []*database {
	if m.Lock != nil {
		m.Lock.Lock()
		defer m.Lock.Unlock()
	}
	if m.complete {
		return m.extra
	}
	earlier := m.extra
	m.extra, m.complete = nil, true
	for _, d := range m.source.extraDBs() {
		switch {
		case len(earlier) > 0 && earlier[0].number == d.number:
			m.extra, earlier = append(m.extra, earlier[0]), earlier[1:]
		case d.keys.Len() > 0:
			m.extra = append(m.extra, m.copy(d))
		}
	}
	return m.extra
}

func (d *database) tables() [6]*dict.Table {
	return [...]*dict.Table{d.keys, d.logDeadlines.Table, d.wallDeadlines.Table, d.dualDeadlines.Table, d.fieldDeadlines.Table, d.labels.Table}
}

// Space returns the copy, from which the caller may create Views.
func (m *Mirror) Space() *Space { return &m.space }

// Pin keeps m valid during later writes, which copy shared data before they modify it. Only the
// writer may call Pin, before its first write since Fill. m may have readers.
func (m *Mirror) Pin() {
	m.copyAll()
	m.pinned, m.last, m.allocated = true, m.source.epochs.Copy(), m.sourceAllocated()
	for i, d := range m.sources {
		from := d.tables()
		for j, t := range m.copies[i].tables() {
			t.Pin(from[j])
		}
	}
}

// Pinned estimates the memory that only m keeps alive: what the writer has copied or written since
// Pin, but at most the size of m. Only the writer may call it.
func (m *Mirror) Pinned() int64 { return min(m.sourceAllocated()-m.allocated, m.space.Bytes()) }

func (m *Mirror) sourceAllocated() int64 {
	s := m.source
	n := s.writtenBefore + int64(s.written) + s.cloned + s.workspace.Cursor.Copied()
	for _, d := range m.sources {
		n += d.cursor.Copied() + d.labels.cursor.Copied()
		for _, index := range [...]*deadlineIndex{&d.logDeadlines, &d.wallDeadlines, &d.dualDeadlines, &d.fieldDeadlines} {
			n += index.cursor.Copied()
		}
	}
	return n
}

// Clear drops all references to the source and undoes Pin. m must have no readers, and only the
// writer may call Clear.
func (m *Mirror) Clear() {
	if m.pinned {
		m.source.epochs.Release(m.last)
	}
	c := &m.space
	for _, mirror := range m.copies[:len(m.sources)] {
		for _, t := range mirror.tables() {
			t.Release()
			t.Mirror(c.unused.keys)
		}
		if mirror.number < BaseDatabases {
			c.dbs[mirror.number] = c.unused
		}
	}
	clear(m.sources)
	m.sources, m.extra = m.sources[:0], m.extra[:0]
	m.source, m.pinned, m.complete, c.tier, c.workspace = nil, false, false, nil, nil
}
