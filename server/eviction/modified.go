package eviction

import (
	"math"
	"time"

	"github.com/raftkv/raftkv/fsm/evict"
)

// This file implements the LRM policies, which evict the least recently modified keys. Key versions
// give that order. They are replicated, so it survives restarts and changes of leader. The access
// table holds only what versions miss: changes to consumer groups, and the IDLETIME of RESTORE.

// ChangedSilently implements fsm.AccessTracker.
func (e *Evictor) ChangedSilently(db int, key []byte) {
	if e.policy.Load().lrm {
		e.set(hashKey(db, key), 0, initialCounter, e.ticks(e.now()))
	}
}

// unmodified returns a lower bound on the time since a key was last modified.
func (e *Evictor) unmodified(u *accessTable, v evict.Victim, now time.Time) time.Duration {
	h, age := hashKey(v.DB, v.Key), e.writes.age(v.Version, now.Sub(e.epoch))
	m := u.find(h)
	if m == 0 {
		return age
	}
	idle := time.Duration(m.idle(e.ticks(now))) * tick
	if u.find(restoredHash(h, v.Version)) != 0 {
		return idle
	}
	return min(age, idle)
}

// scoreByModification ranks a key by the time since it was modified. Versions break ties, which
// include all keys that were loaded from a snapshot.
func (s *selection) scoreByModification(v evict.Victim) uint64 {
	ticks := uint64(min(s.unmodified(s.access, v, s.now), maxIdle) / tick)
	return ticks<<32 | min(s.writes.versionsSince(v.Version), math.MaxUint32)
}
