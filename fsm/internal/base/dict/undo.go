package dict

import (
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// UndoLog records how to roll back changes to tables and other values. The zero value is inactive
// and ready to use.
//
// Limits are enforced on its Size, which must therefore be equal on every replica. What is charged may
// depend on the changes and on a value's contents, but not on the shape of a tree or on snapshots.
type UndoLog struct {
	// CopyLimit is the Size above which a sweep of deletions snapshots its table. That is not done sooner,
	// because every later change elsewhere in the table then costs whole pages.
	CopyLimit int
	releases  []func() // of those snapshots
	// DataLen returns the length for which an unchanged record of a table with Substitutes is charged.
	DataLen func(data []byte) int
	// Paged is set if replicas may keep runs of a value's members outside its tables. Such a value must not Track
	// those tables.
	Paged bool

	on      bool
	id      uint64
	changes []Change // oldest first
	buf     []byte   // the chunk that Allocate is filling
	size    int

	wasteLeft int64 // see LimitWaste
	handler   OverflowHandler
}

// An OverflowHandler decides what happens when an UndoLog has used up its memory.
type OverflowHandler interface {
	// Overflow is called before a table changes a record. It must call Abandon or LimitWaste, or panic. After
	// a panic, the logged values are inconsistent until Undo.
	Overflow()
}

// Change is one entry of an UndoLog. Its Target defines the other fields. Frequent changes are logged
// like this because a closure would cost an allocation.
type Change struct {
	Target Undoer
	Pos    uint64
	N, M   int32
	Bytes  []byte
	Ref    any
}

// An Undoer reverts the changes that it has logged.
type Undoer interface{ Undo(c *Change) }

type undoFunc func()

func (f undoFunc) Undo(*Change) { f() }

// Changing these numbers requires a new cluster version.
const (
	// ChangeCost approximates the memory of a Change, excluding its bytes.
	ChangeCost = 128
	// closureCost is the same for a function that has captured the header of a value.
	closureCost = 256
	// largeLog is the size from which a log saves memory rather than time.
	largeLog = 1 << 20
)

const logChunkSize = 64 << 10

// Begin activates the log, which must be inactive.
func (l *UndoLog) Begin() { l.on, l.id = true, l.id+1 }

// Active reports whether changes must be logged. It accepts a nil log.
func (l *UndoLog) Active() bool { return l != nil && l.on }

// FirstChange reports whether the log is active and has not seen mark since Begin. A value keeps a mark,
// initially zero, to save its header only once.
func (l *UndoLog) FirstChange(mark *uint64) bool {
	if !l.Active() || *mark == l.id {
		return false
	}
	*mark = l.id
	return true
}

// Pause makes the log inactive until Resume is called with the result. It accepts a nil log.
func (l *UndoLog) Pause() (wasActive bool) {
	if wasActive = l.Active(); wasActive {
		l.on = false
	}
	return wasActive
}

// Resume ends a Pause.
func (l *UndoLog) Resume(wasActive bool) {
	if wasActive {
		l.on = true
	}
}

// Size approximates the memory that only the log keeps alive.
func (l *UndoLog) Size() int { return l.size }

// Large reports whether a value that changes often should stop logging each change.
func (l *UndoLog) Large() bool { return l.size > largeLog }

// Charge adds to the Size of an active log. It accepts a nil log.
func (l *UndoLog) Charge(bytes int) {
	if l.Active() {
		l.size += bytes
	}
}

// LimitWaste calls h once tables have needed the given bytes beyond the old records themselves. A nil h removes
// the limit.
func (l *UndoLog) LimitWaste(bytes int64, h OverflowHandler) { l.wasteLeft, l.handler = bytes, h }

func (l *UndoLog) chargeWaste(bytes int) {
	l.size += bytes
	if l.wasteLeft -= int64(bytes); l.wasteLeft < 0 && l.handler != nil {
		l.handler.Overflow()
	}
}

// Add logs a change for target and returns it, for the caller to fill in before the next call.
func (l *UndoLog) Add(target Undoer) *Change {
	l.changes = append(l.changes, Change{Target: target})
	l.size += ChangeCost
	return l.Last()
}

// Last returns the newest change, or nil.
func (l *UndoLog) Last() *Change {
	if len(l.changes) == 0 {
		return nil
	}
	return &l.changes[len(l.changes)-1]
}

// OnUndo logs a function that reverts a change.
func (l *UndoLog) OnUndo(undo func()) {
	l.Add(undoFunc(undo))
	l.size += closureCost - ChangeCost
}

// Allocate returns an empty slice of capacity n, which is valid until Commit or Undo.
func (l *UndoLog) Allocate(n int) []byte {
	l.size += n
	if n > cap(l.buf)-len(l.buf) {
		if n > logChunkSize/8 {
			return bigcopy.Buffer(n)
		}
		l.buf = make([]byte, 0, logChunkSize)
	}
	start := len(l.buf)
	l.buf = l.buf[:start+n]
	return l.buf[start : start : start+n]
}

// Copy returns a copy of b that is valid until Commit or Undo.
func (l *UndoLog) Copy(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	return bigcopy.Append(l.Allocate(len(b)), b)
}

// Undo deactivates the log and reverts all changes, newest first.
func (l *UndoLog) Undo() {
	l.on = false
	for i := len(l.changes) - 1; i >= 0; i-- {
		l.changes[i].Target.Undo(&l.changes[i])
		l.changes[i] = Change{} // restored data must not be held twice
	}
	l.Commit()
}

// Abandon stops logging. Only Commit may follow.
func (l *UndoLog) Abandon() {
	for _, release := range l.releases {
		release()
	}
	l.on, l.releases = false, nil
}

// Commit keeps all changes and deactivates the log.
func (l *UndoLog) Commit() {
	l.Abandon()
	const maxRetained = 4096
	if cap(l.changes) > maxRetained {
		l.changes = nil
	}
	clear(l.changes)
	l.changes, l.buf, l.size = l.changes[:0], l.buf[:0], 0
}
