package keyspace

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// There are two clocks (see Deadline). Log time is monotonic and never adjusted. The wall clock's
// offset from it is replicated, and changes when the leader's clock is corrected or a new leader's
// clock differs. An expired key stays expired even if the wall clock moves back. Each clock has its
// own index, so no key moves when the offset changes.

// SetWallOffset sets the wall-clock offset in milliseconds, at the start of a log entry. last is
// the log time of the previous entry. SetWallOffset first removes the expired keys that the new
// offset would revive. If there are more than limit such keys, it removes only limit of them,
// leaves the offset unchanged and returns false.
func (s *Space) SetWallOffset(offset, last int64, limit int) (removed int, done bool) {
	if offset == s.wallOffset {
		return 0, true
	}
	for _, d := range s.dbs {
		for key := d.nextRevived(last, offset); key != nil; key = d.nextRevived(last, offset) {
			if limit == 0 {
				return removed, false
			}
			if limit--; s.removeExpired(d.number, key, last) {
				removed++
			}
		}
	}
	s.wallOffset = offset
	return removed, true
}

// nextRevived returns a key that had expired at log time last but would be live under the given
// offset, or nil. The key is valid until the next call.
func (d *database) nextRevived(last, offset int64) (key []byte) {
	if offset > d.space.wallOffset || d.wallDeadlines.Len() == 0 {
		return nil
	}
	d.wallDeadlines.Ascend(uint64(max(0, last+offset)+1), func(at uint64, r dict.Record) bool {
		if int64(at) <= last+d.space.wallOffset {
			key = r.Key
		}
		return false
	})
	return key
}

// LoadWallOffset restores the result of Snapshot.WallOffset.
func (s *Space) LoadWallOffset(offset int64) { s.wallOffset = offset }

// WallOffset returns wall-clock time minus log time, in milliseconds.
func (s *Space) WallOffset() int64 { return s.wallOffset }
