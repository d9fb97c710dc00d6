package paged

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// tracker is the state of an array that is attached to an undo log.
type tracker struct {
	log    *dict.UndoLog
	logged int // bytes added to log since Track
}

// Track records later changes in log while it is active. What the log is charged depends on the calls alone, not on
// which pages are absent or shared.
func (a *Array) Track(log *dict.UndoLog) {
	if a.undo == nil {
		a.undo = new(tracker)
	}
	*a.undo = tracker{log: log}
}

func (a *Array) logging() bool { return a.undo != nil && a.undo.log.Active() }

func (a *Array) logWrite(offset, n int) {
	if a.undo != nil {
		a.save(offset, n)
	}
}

// save logs the n bytes at offset. Once the logged changes would outweigh the array, it switches to copy-on-write,
// which can cost no more than that again.
func (a *Array) save(offset, n int) {
	if !a.logging() {
		return
	}
	log := a.undo.log
	if a.undo.logged > a.Len() && log.Large() {
		old := *a
		*a = old.Clone()
		log.Charge(old.Size())
		log.OnUndo(func() { *a = old })
		return
	}
	a.undo.logged += dict.ChangeCost + n
	c := log.Add((*writeUndoer)(a))
	c.Pos, c.Bytes = uint64(offset), a.AppendTo(log.Allocate(n), offset, offset+n)
}

func (a *Array) logResize(n int) {
	if n < a.Len() {
		a.logWrite(n, a.Len()-n)
	}
	if a.logging() {
		a.undo.logged += dict.ChangeCost
		a.undo.log.Add((*resizeUndoer)(a)).Pos = uint64(a.Len())
	}
}

// writeUndoer restores Bytes at offset Pos.
type writeUndoer Array

// Undo implements dict.Undoer.
func (u *writeUndoer) Undo(c *dict.Change) { (*Array)(u).write(int(c.Pos), c.Bytes) }

// resizeUndoer restores the length Pos.
type resizeUndoer Array

// Undo implements dict.Undoer.
func (u *resizeUndoer) Undo(c *dict.Change) { (*Array)(u).Resize(int(c.Pos)) }
