package dict

import "slices"

// Epochs tracks copy-on-write ownership. Each snapshot starts a new epoch, and each object records
// the epoch of its creation. An object may be modified in place if no live snapshot can see it. The
// zero value is ready to use.
type Epochs struct {
	now       uint64
	ownedFrom uint64   // objects from this epoch on are invisible to live snapshots
	live      []uint64 // newest visible epoch of each live snapshot, ascending
}

// Now returns the current epoch.
func (e *Epochs) Now() uint64 { return e.now }

// Owns reports whether an object created in the given epoch may be modified in place.
func (e *Epochs) Owns(created uint64) bool { return created >= e.ownedFrom }

// Copy registers a snapshot and starts a new epoch. It returns the newest epoch that the snapshot
// can see.
func (e *Epochs) Copy() (last uint64) {
	last = e.now
	e.live = append(e.live, last)
	e.now++
	e.ownedFrom = e.now
	return last
}

// Next starts a new epoch without a snapshot.
func (e *Epochs) Next() { e.now++ }

// ReleasedBefore reports whether all snapshots that were taken before an epoch began have been released.
func (e *Epochs) ReleasedBefore(epoch uint64) bool { return len(e.live) == 0 || e.live[0] >= epoch }

// Release unregisters a snapshot. last is the value that Copy returned for it.
func (e *Epochs) Release(last uint64) {
	if i, ok := slices.BinarySearch(e.live, last); ok {
		e.live = slices.Delete(e.live, i, i+1)
	}
	e.ownedFrom = 0
	if n := len(e.live); n > 0 {
		e.ownedFrom = e.live[n-1] + 1
	}
}
