package keyspace

import (
	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// Evict removes key if it still has the given version, and reports whether it was live. An expired
// key is removed too.
func (t *Txn) Evict(key []byte, version uint64) (existed bool) {
	d, at := t.data(), t.place(key)
	if !d.seek(at, key) {
		return false
	}
	switch e := t.space.entryOf(d.cursor.Record()); {
	case e.Version() != version:
		return false
	case t.exists(e):
		t.effects.recordRemoval(Written{t.index, key, e.Type()}, backlog.Evicted)
		t.emit(Removed, key)
		d.remove(at, key)
		t.Notify(Evictions, "evicted", key)
		return true
	default:
		t.space.removeExpired(t.index, key, t.at.Logged)
		return false
	}
}

// Volatile returns the number of keys in db that have their own deadline. It may count hidden keys.
func (s *Space) Volatile(db int) int {
	d := s.db(db)
	if n := d.expiring() - d.fieldsOnly; n > 0 {
		return min(n, d.visibleLen())
	}
	return 0
}

// Sample calls fn for up to n consecutive keys in db, starting at a position derived from the
// random argument. The table is in hash order, so consecutive keys are unrelated, although they may
// share a hash slot.
func (s *Space) Sample(db int, random uint64, n int, fn func(Entry)) {
	d := s.db(db)
	stored := d.visibleLen()
	if n = min(n, stored); n == 0 {
		return
	}
	take := func(_ uint64, r dict.Record) bool {
		fn(s.entryOf(r))
		n--
		return n > 0
	}
	pos, _, _ := d.keys.At(d.storedRank(int(random % uint64(stored))))
	if d.ascendVisible(pos, take); n > 0 { // wrap around
		d.ascendVisible(0, take)
	}
}

// RandomVolatile returns a key in db that has a deadline. The random argument selects the key.
// If that key is hidden, it tries a random visible key instead.
func (s *Space) RandomVolatile(db int, random uint64) (Entry, bool) {
	d := s.db(db)
	logs, all := uint64(d.logDeadlines.Len()), uint64(d.logDeadlines.Len()+d.wallDeadlines.Len())
	if all == 0 {
		return Entry{}, false
	}
	index, rank := &d.logDeadlines, random%all
	if rank >= logs {
		index, rank = &d.wallDeadlines, rank-logs
	}
	_, r, _ := index.At(int(rank))
	e, ok := s.Find(db, r.Key)
	if !ok {
		s.Sample(db, random, 1, func(other Entry) { e, ok = other, s.Expiry(other) != 0 })
	}
	return e, ok
}

// Find returns the entry of a visible key, even if it has expired.
func (s *Space) Find(db int, key []byte) (Entry, bool) {
	r, ok := s.db(db).keys.Get(s.position(key), key)
	return s.entryOf(r), ok && !s.mask.hides(key)
}

// Expiry returns e's effective deadline in log time, or 0 for none.
func (s *Space) Expiry(e Entry) int64 { return e.expiry(s.wallOffset) }

// Scan is like View.Scan, but includes expired keys and charges no steps.
func (s *Space) Scan(db int, cursor uint64, count int, fn func(Entry)) (next uint64) {
	seen, last := 0, uint64(0)
	s.db(db).ascendVisible(cursor, func(pos uint64, r dict.Record) bool {
		if seen >= count && pos != last {
			next = pos
			return false
		}
		seen, last = seen+1, pos
		fn(s.entryOf(r))
		return true
	})
	return next
}
