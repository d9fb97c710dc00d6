package keyspace

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/shard"
)

// The methods of Space in this file hide, fill and empty slots. None of their changes reaches an observer, and
// none may be made between Begin and Commit.

// slotState is what a Space derives from the sharding state.
type slotState struct {
	layout *slotMask
	// mask is layout without the spans that cannot have keys, or nil if none can. That only saves time: results must not depend on it.
	mask       *slotMask
	hasGarbage bool // may remain set until the next PurgeGarbage
	frozen     bool // the outgoing slots accept no writes
	outgoing   span // empty unless frozen
	sharded    bool
	guest      bool // another group owns the catalog
	export     *Export
	deferral   deferral

	withheld      []withheldExpiry // in the outgoing slots, since the freeze
	withheldBytes int
}

func (s *slotState) setGarbage(exists bool) {
	if s.hasGarbage, s.mask = exists, s.layout; !exists {
		s.mask = s.layout.withoutGarbage()
	}
}

// AssignSlots hides the keys outside state.Held and reveals all others, without visiting them.
func (s *Space) AssignSlots(state *shard.State) {
	s.layout = newSlotMask(state)
	s.setGarbage(s.StoresGarbage())
	s.invalidateSchedule()
	s.FollowMove(state)
}

// invalidateSchedule must be called when firstToExpire starts to skip other keys.
func (s *Space) invalidateSchedule() {
	for _, d := range s.dbs {
		s.schedule.invalidate(d.number)
	}
}

// FollowMove is a faster AssignSlots for a state that has the SameKeys as the previous one.
func (s *Space) FollowMove(state *shard.State) {
	s.sharded = state.Sharded()
	s.guest = s.sharded && !state.IsHome()
	if p := newDeferral(state); p != s.deferral {
		s.deferral = p
		s.invalidateSchedule()
	}
	s.frozen = state != nil && state.Out != nil && state.Out.Phase != shard.Copying
	if s.outgoing = (span{}); s.frozen {
		s.outgoing = spanOf(state.Out.Slots)
	} else {
		s.releaseWithheld()
	}
}

// StoresSlots reports whether any key of r is stored, even if it is hidden or expired.
func (s *Space) StoresSlots(r shard.Range) bool { return s.storesSpans(spanOf(r)) }

func (s *Space) storesSpans(spans ...span) bool {
	for _, d := range s.dbs {
		if d.keys.Len() > 0 && d.countIn(spans...) > 0 {
			return true
		}
	}
	return false
}

// HasGarbage reports whether PurgeGarbage has work to do.
func (s *Space) HasGarbage() bool { return s.hasGarbage }

// StoresGarbage is like HasGarbage, but slower and equal on every replica.
func (s *Space) StoresGarbage() bool {
	return s.layout != nil && s.storesSpans(s.layout.garbage...)
}

// PurgeGarbage counts each key at its size, within these bounds, because dropping a large value takes no longer.
const (
	minPurgeCost = 128
	maxPurgeCost = 1024
)

// PurgeGarbage removes about the given number of bytes of garbage: hidden keys that are neither arriving nor kept.
// It reports whether it removed any.
func (s *Space) PurgeGarbage(bytes int) (removed bool) {
	if !s.hasGarbage {
		return false
	}
	var at place
	var key []byte
	takeFirst := func(pos uint64, r dict.Record) bool {
		at.pos, key = pos, s.copyToScratch(r.Key)
		return false
	}
	for _, d := range s.dbs {
		for _, garbage := range s.layout.garbage {
			for !d.ascendSpan(garbage, takeFirst) {
				s.schedule.invalidate(d.number)
				d.seek(at, key)
				bytes = d.purgePage(garbage, bytes)
				if removed = true; bytes <= 0 {
					return true
				}
			}
		}
	}
	s.setGarbage(false)
	return removed
}

// purgePage removes keys of garbage from the cursor on, and returns what is left of a positive budget.
func (d *database) purgePage(garbage span, budget int) int {
	d.cursor.DeleteWhile(func(pos uint64, r dict.Record) bool {
		if budget <= 0 || !garbage.contains(pos) {
			return false
		}
		e := d.space.entryOf(r)
		d.noteChange(r.Key, e.Type())
		d.forgetCold(r.Key, r.Data, r.Ref)
		size := e.Size()
		budget -= min(max(size, minPurgeCost), maxPurgeCost)
		d.grow(usage{}.minus(e.usage()))
		d.reschedule(r.Key, e.meta(), meta{})
		d.relabel(pos, labelsOf(e.obj), nil)
		return true
	})
	d.noteKey(garbage.from)
	return budget
}

var errNotArriving = errors.New("the key is not in an arriving slot")

// PutArriving stores an arriving key under a new version, even if it has expired. It adds offset to a deadline in log
// time, and takes ownership of it.Long and it.Members.
func (s *Space) PutArriving(db int, it Item, offset int64) error {
	at, err := s.arrivingPlace(it.Key)
	if err != nil {
		return err
	}
	c, err := s.contentOf(&it, &s.scratch)
	if err != nil {
		return err
	}
	c.version, c.expireAt = s.nextVersion(), c.expireAt.shift(offset)
	s.losses.noteArrival(db, it.Key)
	s.open(db).put(at, it.Key, c)
	return nil
}

// DeleteArriving removes an arriving key, if it is stored.
func (s *Space) DeleteArriving(db int, key []byte) error {
	at, err := s.arrivingPlace(key)
	if err == nil {
		s.losses.noteArrival(db, key)
		s.open(db).remove(at, key)
	}
	return err
}

func (s *Space) arrivingPlace(key []byte) (place, error) {
	pos := s.position(key)
	if m := s.layout; m == nil || !m.arriving.contains(pos) {
		return place{}, errNotArriving
	}
	return place{pos: pos}, nil
}

// NewArrivalLoader returns a Loader for an arriving collection, which adds offset to all log times. Only the
// writer may use it.
func (s *Space) NewArrivalLoader(t Type, offset int64) (Loader, error) {
	row, err := s.types.collection(t)
	if err != nil {
		return nil, err
	}
	return row.NewArrivalLoader(s.workspace, offset), nil
}

// shift adds offset to d if it is in log time.
func (d Deadline) shift(offset int64) Deadline {
	if d < 0 {
		return d
	}
	return Deadline(ShiftDeadline(int64(d), offset))
}

// ShiftDeadline adds offset to a deadline in log time, where 0 means none.
func ShiftDeadline(ms, offset int64) int64 {
	if ms == 0 {
		return 0
	}
	return max(1, addClamped(ms, offset))
}

// A Walk is a position in the stored keys of a range of slots, across all databases. It stays valid while the
// Space changes.
type Walk struct {
	slots span
	db    int
	pos   uint64 // of the next key in db
}

// NewWalk returns a Walk at the first key of r.
func NewWalk(r shard.Range) Walk { return Walk{slots: spanOf(r), pos: slotStart(r.First)} }

// Done reports whether w has passed the last key.
func (w *Walk) Done() bool { return w.db == MaxDatabases }

// Measure advances w by about n keys, and returns their size.
func (w *Walk) Measure(s *Space, n int) (bytes int64) {
	w.advance(s, func(e Entry) bool {
		bytes += int64(e.Size())
		n--
		return n > 0
	})
	return bytes
}

// advance visits keys until fn returns false. Keys that share a position are visited together.
func (w *Walk) advance(s *Space, fn func(Entry) bool) {
	more := true
	visit := func(pos uint64, r dict.Record) bool {
		if !more && pos >= w.pos {
			return false
		}
		more, w.pos = fn(s.entryOf(r)) && more, pos+1
		return true
	}
	for !w.Done() && s.db(w.db).ascendSpan(span{w.pos, w.slots.to}, visit) {
		next, _ := s.search(w.db + 1)
		if w.db, w.pos = MaxDatabases, w.slots.from; next < len(s.dbs) {
			w.db = s.dbs[next].number
		}
	}
}

func (w *Walk) passed(db int, pos uint64) bool { return db < w.db || db == w.db && pos < w.pos }

// remaining returns the number of keys that w has not passed.
func (w *Walk) remaining(s *Space) (n int) {
	n = s.db(w.db).keys.CountRange(w.pos, w.slots.to)
	for _, d := range s.dbs {
		if d.number > w.db {
			n += d.keys.CountRange(w.slots.from, w.slots.to)
		}
	}
	return n
}

// SelectSlots makes Exists hide exactly the keys that a group in the given state does not hold.
func (s *Snapshot) SelectSlots(state *shard.State) { s.mask = newSlotMask(state) }

// HasSlot reports whether a slot is visible. Before SelectSlots, another group's slot may be too, if no key is hidden.
func (s *Snapshot) HasSlot(slot int) bool {
	return s.mask == nil || s.mask.held[slot/64]&(1<<(slot%64)) != 0
}
