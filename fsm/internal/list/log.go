package list

import "github.com/raftkv/raftkv/fsm/internal/dict"

// Track has all changes from now on noted in a log that is on.
func (l *List) Track(log *dict.Log) { l.log = log }

func (l *List) noteInsert(i int) {
	if l.log.Full() {
		l.noteAll()
		return
	}
	l.log.Note(func() { l.Delete(i, i+1) })
}

// noteOld notes element i, which is to be replaced.
func (l *List) noteOld(i int, old []byte) {
	if l.log.Full() {
		l.noteAll()
		return
	}
	old = l.log.Copy(old)
	l.log.Note(func() { l.Set(i, old) })
}

// mostDeleted is how many elements that are deleted together are noted one by one.
const mostDeleted = 16

func (l *List) noteDelete(from, to int) {
	if to-from > mostDeleted || l.log.Full() {
		l.noteAll()
		return
	}
	l.Ascend(from, func(v []byte) bool {
		v = l.log.Copy(v)
		l.log.Note(func() { l.Insert(from, v) }) // the last one first
		to--
		return to > from
	})
}

// noteAll keeps the whole list as it is: pages are copied before they change. After that,
// nothing more is noted.
func (l *List) noteAll() {
	before := *l
	l.log.Note(func() { *l = before })
	l.log = nil
	l.epoch++
}
