package list

import (
	"cmp"
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/fsm/internal/base/pack"
)

// deleteBatch is how many bytes of elements a deletion moves to the undo log at a time.
const deleteBatch = 64 << 10

// maxCopiedDelete is how many elements a deletion moves to the undo log if they may be cold. Changing it requires a new
// cluster version.
const maxCopiedDelete = 64

// Track records all further changes in log, which must be active.
func (l *List) Track(log *dict.UndoLog) {
	if l.log, l.logged = log, 0; log.Paged && l.Size() > cold.MaxSize { // the keyspace charges for thawing a shorter list
		log.Charge(cold.PageSize)
	}
}

// undoer reverts a change that replaced the elements in Bytes, a pack.Seq, with N elements at index Pos.
type undoer List

func (u *undoer) Undo(c *dict.Change) {
	l, i := (*List)(u), int(c.Pos)
	defer l.afterUndo(l.cutPage(i, i+int(c.N)), l.saved)
	l.Delete(i, i+int(c.N))
	for at := 0; at < len(c.Bytes); i++ {
		var v []byte
		v, at = pack.Seq(c.Bytes).Next(at)
		l.Insert(i, v)
	}
}

// logging reports whether the next change must be logged. Once the logged changes outweigh the list,
// it switches to copy-on-write, which can cost no more than that again.
func (l *List) logging() bool { return l.log.Active() && !l.outgrewLog() }

func (l *List) outgrewLog() bool {
	if int(l.logged) <= l.Size() || !l.log.Large() {
		return false
	}
	l.log.Charge(l.Size())
	l.logAll()
	return true
}

// logAll snapshots the list, and stops logging individual changes.
func (l *List) logAll() {
	l.logTree()
	l.log = nil
}

// logTree snapshots the list by starting a new epoch.
func (l *List) logTree() {
	before := *l
	l.log.OnUndo(func() { *l = before })
	l.epoch++
}

// logChange logs a change at index i, with capacity for size bytes of old elements.
func (l *List) logChange(i, added, size int) *dict.Change {
	l.countLogged(size)
	c := l.log.Add((*undoer)(l))
	c.Pos, c.N, c.Bytes = uint64(i), int32(added), l.log.Allocate(size)
	return c
}

func (l *List) countLogged(size int) {
	l.logged = int32(min(int64(l.logged)+dict.ChangeCost+int64(size), math.MaxInt32))
}

// logInsert logs an insertion. Adjacent insertions share a change.
func (l *List) logInsert(i int) {
	if c := l.log.Last(); c != nil && c.Target == (*undoer)(l) && uint64(i)-c.Pos <= uint64(c.N) && c.N < math.MaxInt32 {
		c.N++
		return
	}
	l.logChange(i, 1, 0)
}

// logReplace logs element i before it is replaced.
func (l *List) logReplace(i int, old []byte) {
	c := l.logChange(i, 1, pack.Size(len(old)))
	c.Bytes = pack.Seq(c.Bytes).Append(old)
}

// deleteLogged moves the elements in [from, to) to the log.
func (l *List) deleteLogged(from, to int) {
	if to-from == l.n { // the keyspace charges for the list when it removes the key
		l.logAll()
		l.deleteRange(from, to)
		return
	}
	if size := l.Size(); l.log.Paged && to-from > maxCopiedDelete { // the log keeps the pages, and reads none
		l.logTree()
		l.deleteRange(from, to)
		l.log.Charge(size - l.Size() + min(l.Size(), 2*maxPage))
		return
	}
	for from < to {
		n, size := 0, 0
		l.Ascend(from, func(v []byte) bool {
			n, size = n+1, size+pack.Size(len(v))
			return from+n < to && size < deleteBatch
		})
		c := l.logChange(from, 0, size)
		l.Ascend(from, func(v []byte) bool {
			c.Bytes = pack.Seq(c.Bytes).Append(v)
			return len(c.Bytes) < size
		})
		l.deleteRange(from, from+n)
		to -= n
	}
}

// removeLogged is Remove for a tracked list. It logs the distances between the matches.
func (l *List) removeLogged(v []byte, limit int, last bool) (removed int) {
	var gaps []byte
	s, passed := search{element: v, last: last}, 0
	s.run(l, func(int) bool {
		gaps, passed, removed = binary.AppendUvarint(gaps, uint64(s.examined-1-passed)), s.examined, removed+1
		return removed < limit
	})
	if removed == 0 {
		return 0
	}
	old := l.log.Copy(v)
	l.log.OnUndo(func() { l.reinsert(old, gaps, last) })
	l.log.Charge(len(gaps))
	l.countLogged(len(v) + len(gaps))
	defer l.log.Resume(l.log.Pause())
	return l.Remove(v, removed, last)
}

// reinsert reverts removeLogged.
func (l *List) reinsert(v, gaps []byte, last bool) {
	var thawed *cold.Page
	saved := l.saved
	for passed := 0; len(gaps) > 0; passed++ {
		gap, size := binary.Uvarint(gaps)
		gaps, passed = gaps[size:], passed+int(gap)
		i := passed
		if last {
			i = l.n - passed
		}
		thawed = cmp.Or(l.cutPage(i, i), thawed)
		l.Insert(i, v)
	}
	l.afterUndo(thawed, saved)
}
