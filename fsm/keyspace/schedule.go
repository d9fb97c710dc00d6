package keyspace

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// A schedule orders the databases beyond the base by their next deadlines, so that a log entry does not visit
// them all. It only saves time: results are those of a search through every database. It also counts their keys
// for Census. Only the writer changes it.
type schedule struct {
	// next holds database numbers by the position of their firstToExpire, for each of database.expiryIndexes.
	next  [expiryIndexes]deadlineIndex
	slots []*scheduleSlot // by database number; nil until its first use
	stale []int           // the databases that may have changed since refresh
	found []*database     // the last result of firstDue or allDue

	numbers          []int   // of the databases that have a slot, in the order of their first use
	stored, volatile sumTree // their keys, in the same order
}

type scheduleSlot struct {
	at    [expiryIndexes]int64 // positions in schedule.next, or 0
	stale bool

	index            int // in schedule.numbers
	stored, volatile int // what the schedule's trees hold
}

// The elements of database.expiryIndexes.
const (
	logIndex = iota
	wallIndex
	fieldIndex
	expiryIndexes
)

func (d *database) expiryIndexes() [expiryIndexes]*deadlineIndex {
	return [...]*deadlineIndex{&d.logDeadlines, &d.wallDeadlines, &d.fieldDeadlines}
}

// invalidate must be called whenever the keys under a database number may change.
func (c *schedule) invalidate(db int) {
	if db < BaseDatabases {
		return
	}
	if c.slots == nil {
		for i := range c.next {
			c.next[i] = newDeadlineIndex()
		}
	}
	if db >= len(c.slots) {
		c.slots = append(c.slots, make([]*scheduleSlot, db+1-len(c.slots))...)
	}
	if c.slots[db] == nil {
		c.slots[db], c.numbers = &scheduleSlot{index: len(c.numbers)}, append(c.numbers, db)
	}
	if slot := c.slots[db]; !slot.stale {
		slot.stale, c.stale = true, append(c.stale, db)
	}
}

// refresh brings the schedule of s up to date. It must not be called between Begin and Undo.
func (c *schedule) refresh(s *Space) {
	for _, db := range c.stale {
		d, slot := s.db(db), c.slots[db]
		for i, index := range d.expiryIndexes() {
			if at, _, _ := d.firstToExpire(index); int64(at) != slot.at[i] {
				c.next[i].move(binary.BigEndian.AppendUint32(nil, uint32(db)), slot.at[i], int64(at))
				slot.at[i] = int64(at)
			}
		}
		stored, volatile := s.Stored(db), s.Volatile(db)
		c.stored.add(slot.index, stored-slot.stored)
		c.volatile.add(slot.index, volatile-slot.volatile)
		slot.stored, slot.volatile, slot.stale = stored, volatile, false
	}
	c.stale = c.stale[:0]
}

// firstDue returns, in ascending order, some databases that include those of the next key and the next hash field to
// expire. The result is valid until the next call of firstDue or allDue.
func (s *Space) firstDue() []*database { return s.scheduled(math.MaxInt64, 1) }

// allDue is like firstDue, but includes every database in which a visible key or field has expired at now.
func (s *Space) allDue(now int64) []*database { return s.scheduled(now, math.MaxInt) }

// scheduled returns the base databases, and from each index the first n others that have a deadline until now.
func (s *Space) scheduled(now int64, n int) []*database {
	if len(s.dbs) == BaseDatabases {
		return s.dbs
	}
	c := &s.schedule
	c.refresh(s)
	clear(c.found)
	c.found = append(c.found[:0], s.dbs[:BaseDatabases]...)
	for i := range c.next {
		left := n
		c.next[i].Ascend(0, func(pos uint64, r dict.Record) bool {
			at := int64(pos)
			if i == wallIndex {
				at = ByWall(at).byLog(s.wallOffset)
			}
			if at > now || left == 0 {
				return false
			}
			c.found = append(c.found, s.db(int(binary.BigEndian.Uint32(r.Key))))
			if at > 1 { // byLog turns all earlier times into 1, so their order here means nothing
				left--
			}
			return true
		})
	}
	slices.SortFunc(c.found[BaseDatabases:], func(a, b *database) int { return a.number - b.number })
	c.found = slices.Compact(c.found)
	return c.found
}
