package keyspace

import (
	"container/heap"
	"encoding/binary"
	"iter"
)

// Soonest yields the visible keys of all databases in the order of their deadlines, up to the log time until. A key
// with a deadline on both clocks may appear twice. It examines at most limit keys, hidden ones included, and skips deferred
// keys. Beyond the base databases, it relies on the writer's last call of NextDue.
func (s *Space) Soonest(until int64, limit int) iter.Seq2[int, Entry] {
	return func(yield func(int, Entry) bool) {
		m := deadlineMerge{space: s, until: until}
		for _, clock := range [...]int{logIndex, wallIndex} {
			for db := range BaseDatabases {
				m.add(deadlineCursor{db: db, clock: clock})
			}
			if s.schedule.slots != nil {
				m.add(deadlineCursor{db: inSchedule, clock: clock})
			}
		}
		for left := limit; left > 0 && m.Len() > 0; {
			c := m.cursors[0]
			heap.Pop(&m)
			m.add(deadlineCursor{db: c.db, clock: c.clock, rank: c.rank + 1})
			if c.db == inSchedule {
				m.add(deadlineCursor{db: int(binary.BigEndian.Uint32(c.key)), clock: c.clock})
				continue
			}
			left--
			if e, ok := s.Find(c.db, c.key); ok && !yield(c.db, e) {
				return
			}
		}
	}
}

// A deadlineCursor is a place in a database's deadline index, or in the schedule.
type deadlineCursor struct {
	db    int // or inSchedule
	clock int // logIndex or wallIndex
	rank  int
	at    int64 // in log time
	key   []byte
}

const inSchedule = -1

// deadlineMerge is a heap of cursors, with the earliest first. A database beyond the base joins when the schedule's
// cursor reaches it.
type deadlineMerge struct {
	space   *Space
	until   int64
	cursors []deadlineCursor
}

// add reads the record at c, and keeps c unless there is none in time.
func (m *deadlineMerge) add(c deadlineCursor) {
	index := &m.space.schedule.next[c.clock]
	if c.db != inSchedule {
		index = m.space.db(c.db).expiryIndexes()[c.clock]
		c.rank = m.space.deferral.skip(index, c.rank)
	}
	if c.rank >= index.Len() {
		return
	}
	pos, r, _ := index.At(c.rank)
	if c.at, c.key = int64(pos), r.Key; c.clock == wallIndex {
		c.at = ByWall(c.at).byLog(m.space.wallOffset)
	}
	if c.at <= m.until {
		m.cursors = append(m.cursors, c) // heap.Push would allocate
		heap.Fix(m, m.Len()-1)
	}
}

func (m *deadlineMerge) Len() int           { return len(m.cursors) }
func (m *deadlineMerge) Less(i, j int) bool { return m.cursors[i].at < m.cursors[j].at }
func (m *deadlineMerge) Swap(i, j int)      { m.cursors[i], m.cursors[j] = m.cursors[j], m.cursors[i] }
func (m *deadlineMerge) Push(c any)         { m.cursors = append(m.cursors, c.(deadlineCursor)) }

func (m *deadlineMerge) Pop() any {
	m.cursors = m.cursors[:m.Len()-1]
	return nil
}
