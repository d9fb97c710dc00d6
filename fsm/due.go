package fsm

import "github.com/raftkv/raftkv/fsm/feature"

// Expired keys and fields of hashes disappear for every reader at once. Their memory is
// freed step by step: each entry removes a few. That keeps up with any load, and there is
// no pause if a million expire at once. All nodes must remove the same number with an
// entry.
const (
	// mostDue is how many are removed before an entry's commands.
	mostDue = 128
	// moreDue is how many more an entry without commands removes. That takes a
	// millisecond in all. An idle leader logs such entries one after the other while
	// there is something to remove.
	moreDue = 384
	// duePerCommand is how many more are removed for each logged command. There are only
	// few long entries in a second, and they must remove keys faster than their commands
	// make new ones that expire.
	duePerCommand = 2
)

// removeDue removes up to most expired keys and fields, unless that is switched off in
// the cluster.
func (a *applier) removeDue(most int) {
	if a.system.ExpiresActively() {
		a.m.expired += uint64(a.m.keys.RemoveDue(a.now, most))
	}
}

// removeMore removes more after the entry's commands. A command gives an expiry time to
// at most one key, but to any number of fields, so fields are counted.
func (a *applier) removeMore() {
	a.m.once.Expire(a.now, mostDue+moreDue+duePerCommand*int(a.logged))
	given := a.m.keys.TakeTimesGiven()
	switch {
	case a.version() < feature.ScaledExpiry:
	case a.logged == 0:
		a.removeDue(moreDue)
	default:
		a.removeDue(duePerCommand*int(a.logged) + given)
	}
}
