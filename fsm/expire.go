package fsm

import "github.com/raftkv/raftkv/fsm/feature"

// Expired keys and hash fields become invisible at once, but are freed incrementally, a bounded
// number per entry. This keeps up with any load and avoids a pause when a million keys expire
// together. Every replica must remove the same number.
const (
	// dueBeforeCommands is the number removed before an entry's commands run.
	dueBeforeCommands = 128
	// dueWhenIdle is the additional number removed by an entry without commands, for about 1 ms in
	// total. An idle leader keeps logging such entries while expired keys remain.
	dueWhenIdle = 384
	// duePerCommand is the additional number removed per logged command, so that large entries
	// remove keys faster than they can add them.
	duePerCommand = 2
)

// removeDue removes up to limit expired keys and fields, unless active expiry is disabled.
func (a *applier) removeDue(limit int) {
	if a.system.ExpiresActively() {
		a.m.expired += uint64(a.m.keys.RemoveDue(a.now, limit))
	}
}

// removeMore continues expiry after the entry's commands. One command can set a deadline on any
// number of hash fields, so those are counted separately.
func (a *applier) removeMore() {
	a.m.dedup.Expire(a.now, dueBeforeCommands+dueWhenIdle+duePerCommand*int(a.logged))
	given := a.m.keys.TakeFieldExpiries()
	switch {
	case a.version() < feature.ScaledExpiry:
	case a.logged == 0:
		a.removeDue(dueWhenIdle)
	default:
		a.removeDue(duePerCommand*int(a.logged) + given)
	}
}
