package list

import "github.com/raftkv/raftkv/fsm/internal/dict"

// Track records all further changes in log, which must be active.
func (l *List) Track(log *dict.UndoLog) { l.log = log }

func (l *List) logInsert(i int) {
	if l.log.Full() {
		l.logAll()
		return
	}
	l.log.OnUndo(func() { l.Delete(i, i+1) })
}

// logReplace logs element i before it is replaced.
func (l *List) logReplace(i int, old []byte) {
	if l.log.Full() {
		l.logAll()
		return
	}
	old = l.log.Copy(old)
	l.log.OnUndo(func() { l.Set(i, old) })
}

// maxDeleteUndoRecords is the maximum number of elements that Delete saves individually in the undo
// log. A larger deletion snapshots the list instead.
const maxDeleteUndoRecords = 16

func (l *List) logDelete(from, to int) {
	if to-from > maxDeleteUndoRecords || l.log.Full() {
		l.logAll()
		return
	}
	l.Ascend(from, func(v []byte) bool {
		v = l.log.Copy(v)
		l.log.OnUndo(func() { l.Insert(from, v) }) // undone in reverse order
		to--
		return to > from
	})
}

// logAll snapshots the list by starting a new epoch, and stops logging individual changes.
func (l *List) logAll() {
	before := *l
	l.log.OnUndo(func() { *l = before })
	l.log = nil
	l.epoch++
}
