package keyspace

import "github.com/raftkv/raftkv/fsm/internal/base/dict"

// A Watcher learns which collections of database 0 are physically stored, modified or removed, including hidden and
// expired keys. It may be notified of a key that ends up unchanged, as after a rollback. The writer calls it, so
// it must be fast and must not use the Space.
type Watcher interface {
	// Changed must not retain key.
	Changed(key []byte)
	// Replaced reports that any key may have changed.
	Replaced()
}

// SetWatcher sets the Watcher, or removes it if w is nil.
func (s *Space) SetWatcher(w Watcher) { s.watcher = w }

// noteChange notifies the Watcher of a key that has or had a value of type t.
func (d *database) noteChange(key []byte, t Type) {
	if w := d.space.watcher; w != nil && d.number == 0 && t != String {
		w.Changed(key)
	}
}

// noteReplaced notifies the Watcher that db has other contents.
func (s *Space) noteReplaced(db int) {
	if s.watcher != nil && db == 0 {
		s.watcher.Replaced()
	}
}

// Times is one instant on both clocks, in Unix milliseconds.
type Times struct{ Log, Wall int64 }

// Times returns the given log time on both clocks.
func (s *Space) Times(log int64) Times { return Times{log, log + s.wallOffset} }

// EachExpiring calls fn for the stored keys of database 0 that expire, or lose a member, in (after, until]. It may repeat a
// key, and stops when fn returns false.
func (s *Space) EachExpiring(after, until Times, fn func(key []byte) bool) {
	d, more := s.db(0), true
	each := func(index *deadlineIndex, after, until int64, matches func(key []byte) bool) {
		if !more || after >= until || index.Len() == 0 {
			return
		}
		index.Ascend(uint64(max(after, 0))+1, func(at uint64, r dict.Record) bool {
			if int64(at) > until {
				return false
			}
			more = matches != nil && !matches(r.Key) || fn(r.Key)
			return more
		})
	}
	each(&d.logDeadlines, after.Log, until.Log, nil)
	each(&d.wallDeadlines, after.Wall, until.Wall, nil)
	if after.Log < until.Log { // a hash is indexed by its first deadline, which may have passed earlier
		each(&d.fieldDeadlines, 0, until.Log, func(key []byte) bool {
			r, _ := d.keys.Get(s.position(key), key)
			return metaOf(r.Data).first > after.Log || s.expiringBy(r.Ref, until.Log).Due(after.Log, until.Log)
		})
	}
}

// EachCollection visits about count stored keys of database 0 with positions in [from, to), including hidden and expired
// keys, and calls fn for the collections. It returns the position at which to continue, which is to at the end.
func (s *Space) EachCollection(from, to uint64, count int, fn func(key []byte)) (next uint64) {
	next = to
	last := uint64(0)
	s.db(0).ascendSpan(span{from, to}, func(pos uint64, r dict.Record) bool {
		if count <= 0 && pos != last {
			next = pos
			return false
		}
		if count, last = count-1, pos; typeOf(r.Data) != String {
			fn(r.Key)
		}
		return true
	})
	return next
}
