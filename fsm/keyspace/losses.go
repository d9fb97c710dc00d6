package keyspace

import (
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// Losses follows the keys whose values are lost while a tool replays a log. It reports which of them a command uses,
// and what that command writes. The caller decides what follows from that.
//
// A lost key is in one of two states. A *placeholder* is a string with the version and deadline of the lost value, so
// it expires, and is overwritten or deleted, exactly as that value was. An *unknown* key may hold anything or nothing,
// until a command replaces or deletes it without looking it up.
//
// The note methods, BeginUnit and UndoUnit do nothing if the receiver is nil.
type Losses struct {
	space *Space
	// keys is indexed by contents instead of numbers, so that it follows FLUSHDB, SWAPDB and their rollback.
	keys     map[*database]map[string]*loss
	replaced []*loss // the keys that were unknown at BeginUnit, and have been replaced since
	diverged bool

	trace      *Trace // nil between commands
	skipLookup bool   // the next lookup belongs to Txn.Delete
}

// loss is the state of a key that is or was lost.
type loss struct {
	version uint64 // of its placeholder, or 0
	unknown bool
	linked  []string // the keys whose values have links to its lost value
}

// A KeyName identifies a key.
type KeyName struct {
	DB  int
	Key string
}

// A Trace describes what one command has done.
type Trace struct {
	// UsedLost is set if the command has looked up a lost key, and UsedUnknown if that key had no placeholder.
	UsedLost, UsedUnknown bool
	// Walked is set if the command has counted or listed the keys of a database that has lost any.
	Walked            bool
	LookedUp, Written map[KeyName]struct{}
}

// TrackLosses starts to follow lost keys. The given keys must hold their placeholders.
func (s *Space) TrackLosses(placeholders []KeyName) *Losses {
	l := &Losses{space: s, keys: make(map[*database]map[string]*loss)}
	for _, k := range placeholders {
		if e, stored := s.Find(k.DB, []byte(k.Key)); stored {
			l.entry(k).version = e.Version()
		}
	}
	s.losses = l
	l.findLinks()
	return l
}

// Losses returns the result of TrackLosses, or nil.
func (s *Space) Losses() *Losses { return s.losses }

// findLinks records the other ends of the links that the lost values had.
func (l *Losses) findLinks() {
	for _, d := range l.space.dbs {
		if len(l.keys[d]) == 0 {
			continue
		}
		v := l.space.View(d.number, Instant{})
		d.keys.Ascend(0, func(_ uint64, r dict.Record) bool {
			if r.Ref == nil {
				return true
			}
			if c, is := r.Ref.Value.(Linked); is {
				l.BeginTrace()
				c.Links(v, r.Key, func([]byte) bool { return true }) // it looks up both ends, but yields no placeholder
				for other := range l.EndTrace().LookedUp {
					if lost := l.keys[d][other.Key]; lost != nil {
						lost.linked = append(lost.linked, string(r.Key))
					}
				}
			}
			return true
		})
	}
}

// BeginTrace precedes a command.
func (l *Losses) BeginTrace() {
	l.trace = &Trace{LookedUp: make(map[KeyName]struct{}), Written: make(map[KeyName]struct{})}
}

// EndTrace returns what has happened since BeginTrace.
func (l *Losses) EndTrace() *Trace {
	t := l.trace
	l.trace = nil
	return t
}

// Trace returns the open Trace, or nil.
func (l *Losses) Trace() *Trace { return l.trace }

// Lose makes a key unknown, along with the keys that its lost value had links to.
func (l *Losses) Lose(k KeyName) {
	lost := l.entry(k)
	linked := lost.linked
	l.diverged, lost.unknown, lost.linked = true, true, nil
	for _, other := range linked {
		l.Lose(KeyName{k.DB, other})
	}
}

// Diverged reports whether any key has been unknown. From then on, the versions of all keys may differ from those
// that the log refers to.
func (l *Losses) Diverged() bool { return l.diverged }

// Has reports whether a key is lost at the given log time.
func (l *Losses) Has(k KeyName, now int64) bool {
	lost := l.keys[l.space.db(k.DB)][k.Key]
	if lost == nil || lost.unknown {
		return lost != nil
	}
	e, stored := l.space.Find(k.DB, []byte(k.Key))
	return stored && e.Version() == lost.version && (l.space.Expiry(e) == 0 || l.space.Expiry(e) > now)
}

// A LostKey is a key whose value is not known.
type LostKey struct {
	KeyName
	// Derived is set if the key's own stored value was intact, but a later write depended on a lost key.
	Derived bool
}

// Drop removes the keys that are lost at the given log time, and returns them in order. l must not be used afterwards.
func (l *Losses) Drop(now int64) (dropped []LostKey) {
	s := l.space
	for _, d := range s.dbs {
		for key, lost := range l.keys[d] {
			if k := (KeyName{d.number, key}); l.Has(k, now) {
				dropped = append(dropped, LostKey{k, lost.version == 0})
			}
		}
	}
	s.losses = nil
	for _, k := range dropped {
		key := []byte(k.Key)
		s.open(k.DB).remove(place{pos: s.position(key)}, key)
	}
	slices.SortFunc(dropped, func(a, b LostKey) int { return cmp.Or(cmp.Compare(a.DB, b.DB), cmp.Compare(a.Key, b.Key)) })
	return dropped
}

// BeginUnit accompanies Space.Begin.
func (l *Losses) BeginUnit() {
	if l != nil {
		l.replaced = nil
	}
}

// UndoUnit accompanies Space.Undo. The keys that the unit has lost stay lost.
func (l *Losses) UndoUnit() {
	if l != nil {
		for _, lost := range l.replaced {
			lost.unknown = true
		}
	}
}

func (l *Losses) entry(k KeyName) *loss {
	d := l.space.open(k.DB)
	if l.keys[d] == nil {
		l.keys[d] = make(map[string]*loss)
	}
	if l.keys[d][k.Key] == nil {
		l.keys[d][k.Key] = new(loss)
	}
	return l.keys[d][k.Key]
}

func (l *Losses) isUnknown(db int, key []byte) bool {
	lost := l.keys[l.space.db(db)][string(key)]
	return lost != nil && lost.unknown
}

// The note methods are on hot paths, so each is only a check that can be inlined.

func (l *Losses) noteLookup(v *View, key []byte) {
	if l != nil {
		l.lookUp(v, key)
	}
}

func (l *Losses) lookUp(v *View, key []byte) {
	if l.trace == nil || l.skipLookup {
		l.skipLookup = false
		return
	}
	k := KeyName{v.index, string(key)}
	if l.trace.LookedUp[k] = struct{}{}; l.Has(k, v.at.Logged) {
		l.trace.UsedLost, l.trace.UsedUnknown = true, l.trace.UsedUnknown || l.isUnknown(v.index, key)
	}
}

func (l *Losses) noteWalk(v *View) {
	if l != nil && l.trace != nil && len(l.keys[v.data()]) > 0 {
		l.trace.Walked = true
	}
}

func (l *Losses) noteWrite(db int, key []byte) {
	if l != nil && l.trace != nil {
		l.trace.Written[KeyName{db, string(key)}] = struct{}{}
	}
}

func (l *Losses) noteReplaced(db int, key []byte) {
	if l != nil && l.trace != nil {
		l.forget(db, key)
	}
}

func (l *Losses) noteDelete(v *View, key []byte) {
	if l != nil {
		l.delete(v, key)
	}
}

func (l *Losses) delete(v *View, key []byte) {
	if l.trace == nil {
		return
	}
	if v.Scripted && l.isUnknown(v.index, key) { // the script learns whether the key existed
		l.lookUp(v, key)
	}
	l.noteWrite(v.index, key) // even if the key is absent here
	l.forget(v.index, key)
	l.skipLookup = true
}

// noteArrival precedes the replacement or removal of a key by a slot move.
func (l *Losses) noteArrival(db int, key []byte) {
	if l != nil {
		l.forget(db, key)
	}
}

// skipsPatch reports whether a slot move sends edits to a lost value. They would not match, and abort the move.
func (l *Losses) skipsPatch(db int, key []byte) bool {
	if l == nil || !l.Has(KeyName{db, string(key)}, 0) {
		return false
	}
	l.Lose(KeyName{db, string(key)})
	return true
}

// forget ends the state unknown. A placeholder needs no such step, because the key's version changes.
func (l *Losses) forget(db int, key []byte) {
	if lost := l.keys[l.space.db(db)][string(key)]; lost != nil && lost.unknown {
		lost.unknown, l.replaced = false, append(l.replaced, lost)
	}
}
