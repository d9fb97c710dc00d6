package keyspace

import "github.com/raftkv/raftkv/fsm/internal/dict"

// There are two clocks (see Deadline). The log's clock never goes back and is never set.
// How far the wall clock is ahead of it is part of the state. It changes when a leader's
// clock is corrected, and when a new leader's clock differs. A key that has expired stays
// expired, even if the wall clock goes back. Each index uses one of the two clocks, so no
// key has to move when the difference changes.

// SetAhead sets how far the wall clock is ahead of the log's, in milliseconds, before
// anything else happens at an entry. last is the log's time until then. Keys that had
// expired by the old wall clock and would exist again by the new one are removed. If
// these are more than most keys, it removes only that many and changes nothing else: then
// done is false.
func (s *Space) SetAhead(ahead, last int64, most int) (removed int, done bool) {
	if ahead == s.ahead {
		return 0, true
	}
	for db, d := range s.dbs {
		for key := d.back(last, ahead); key != nil; key = d.back(last, ahead) {
			if removed == most {
				return removed, false
			}
			s.removeExpired(db, key, last)
			removed++
		}
	}
	s.ahead = ahead
	return removed, true
}

// back returns a key that has expired at the log's time last, but would exist again if
// the wall clock were this far ahead, or nil if there is none. The key is valid until the
// next call.
func (d *database) back(last, ahead int64) (key []byte) {
	if ahead > d.space.ahead || d.wall.Len() == 0 {
		return nil
	}
	d.wall.Ascend(uint64(max(0, last+ahead)+1), func(at uint64, r dict.Record[object]) bool {
		if int64(at) <= last+d.space.ahead {
			key = r.Key
		}
		return false
	})
	return key
}

// LoadAhead restores what Snapshot.Ahead returned.
func (s *Space) LoadAhead(ahead int64) { s.ahead = ahead }

// Ahead is how far the wall clock is ahead of the log's, in milliseconds.
func (s *Space) Ahead() int64 { return s.ahead }
