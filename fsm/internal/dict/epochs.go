package dict

import "slices"

// Epochs decides what may be changed in place, and what a point-in-time copy may still
// show. It counts the copies. Everything that is made carries the number of its epoch.
// The zero value is ready for use.
type Epochs struct {
	now  uint64
	ours uint64   // no live copy can reach anything made from this epoch on
	live []uint64 // the last epoch that each unreleased copy shows, ascending
}

// Now is the current epoch. Everything made now gets its number.
func (e *Epochs) Now() uint64 { return e.now }

// Owns says whether something made in this epoch may be changed in place.
func (e *Epochs) Owns(made uint64) bool { return made >= e.ours }

// Copy begins a new epoch for a new copy. It returns the one before: the last epoch that
// the copy shows.
func (e *Epochs) Copy() (last uint64) {
	last = e.now
	e.live = append(e.live, last)
	e.now++
	e.ours = e.now
	return last
}

// Next begins a new epoch without a copy.
func (e *Epochs) Next() { e.now++ }

// Release forgets the copy for which Copy returned this epoch.
func (e *Epochs) Release(last uint64) {
	if i, ok := slices.BinarySearch(e.live, last); ok {
		e.live = slices.Delete(e.live, i, i+1)
	}
	e.ours = 0
	if n := len(e.live); n > 0 {
		e.ours = e.live[n-1] + 1
	}
}
