package fsm

import (
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// Expired keys and hash fields become invisible at once, but are freed incrementally, a bounded
// number per entry. This keeps up with any load and avoids a pause when a million keys expire
// together. Every replica must remove the same number.
const (
	// expireBeforeCommands is how many are removed before an entry's commands run.
	expireBeforeCommands = 128
	// expireWhenIdle is how many more an entry without commands removes, for about 1 ms in total.
	// An idle leader keeps logging such entries while expired keys remain.
	expireWhenIdle = 384
	// expirePerCommand is how many more are removed per logged command, so that large entries
	// remove keys faster than they can add them.
	expirePerCommand = 2
	// expirePerMillisecond is how many more are removed per millisecond of log time while there is a
	// backlog, so that neither a slow disk nor a trickle of small entries holds removal back. It takes
	// about a third of a core.
	expirePerMillisecond = 128
	// maxExpireByTime caps the removals that expirePerMillisecond adds to one entry, at about 5 ms of work.
	maxExpireByTime = 2048
)

// removeExpired removes up to limit expired keys and fields, unless active expiry is disabled.
func (a *applier) removeExpired(limit int) {
	if a.system.ExpiresActively() {
		a.m.keys.RemoveDue(a.now, limit)
	}
}

// expireAfterCommands removes more expired data after the entry's commands have run. One command
// can set a deadline on any number of hash fields, so each such field raises the limit by one.
// last is the log time before this entry.
func (a *applier) expireAfterCommands(last int64) {
	a.m.replies.Expire(a.now, expireBeforeCommands+expireWhenIdle+expirePerCommand*int(a.logged), a.system.Shards().Sharded())
	a.system = a.m.group.EndEntry(a.system, a.budget.ShortOfMemory())
	fieldExpiries := a.m.keys.TakeFieldExpiries()
	switch {
	case a.version() < feature.ScaledExpiry:
	case a.logged == 0:
		a.removeExpired(expireWhenIdle + a.expireByTime(last))
	default:
		a.removeExpired(expirePerCommand*int(a.logged) + fieldExpiries + a.expireByTime(last))
	}
}

// expireByTime returns how many removals the log time since last adds to this entry. It is 0 unless the
// previous entry has left expired data behind.
func (a *applier) expireByTime(last int64) int {
	if a.now == last || a.version() < feature.PacedExpiry {
		return 0
	}
	if due, ok := a.m.keys.NextDue(); !ok || due > last {
		return 0
	}
	return int(min(a.now-last, maxExpireByTime/expirePerMillisecond)) * expirePerMillisecond
}

// maxRewindRemovals caps how many expired keys one entry removes when the wall clock moves back.
// Those keys must be removed first, or they would reappear. Removing this many takes a few
// milliseconds, and the new offset takes effect only once none remain.
const maxRewindRemovals = 4096

// setWallOffset adopts the leader's wall-clock offset. last is the log time before this entry.
func (a *applier) setWallOffset(last int64) {
	limit := maxRewindRemovals
	if a.system.Importing() == system.ReplicaImport { // the import may still need the expired keys
		limit = 0
	}
	a.m.keys.SetWallOffset(a.batch.WallOffset, last, limit)
}

// hasWallClock reports whether the entry carries wall-clock time. The first entry of a term carries
// no timestamp.
func (a *applier) hasWallClock() bool {
	return a.batch.Version >= feature.WallClock && a.version() >= feature.WallClock && a.batch.Now != 0
}
