package keyspace

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// Losses tracks the keys whose values are lost while a tool replays a log. For each command, it reports whether the
// command used a lost key, and which keys it wrote. The caller decides which of those keys are lost in turn.
//
// A lost key is in one of two states. A *placeholder* is a string with the version and deadline of the lost value, so
// it expires, and is overwritten or deleted, exactly as that value was. An *unknown* key may hold anything or nothing,
// until a command replaces or deletes it without looking it up.
//
// The note methods, BeginUnit and UndoUnit do nothing if the receiver is nil.
type Losses struct {
	space *Space
	// all holds the state of each lost key. A database finds its keys here through database.lost, so the states stay
	// with the right database after FLUSHDB, SWAPDB and their rollback.
	all      []*loss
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
	Walked bool
	// LookedUp and Written may repeat a key.
	LookedUp, Written []KeyName
}

// TrackLosses starts to follow lost keys. The given keys must hold their placeholders.
func (s *Space) TrackLosses(placeholders []KeyName) *Losses {
	l := &Losses{space: s}
	for _, k := range placeholders {
		if e, stored := l.stored(k); stored {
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
		if d.lost == nil {
			continue
		}
		v := l.space.View(d.number, Instant{})
		d.keys.Ascend(0, func(_ uint64, r dict.Record) bool {
			if r.Ref == nil {
				return true
			}
			if c, is := r.Ref.Value.(Linked); is {
				l.BeginTrace()
				// Call Links only for its lookups, which the trace records. Links looks up the other end of each link,
				// but does not yield a key that holds a placeholder.
				c.Links(v, r.Key, func([]byte) bool { return true })
				for _, other := range l.EndTrace().LookedUp {
					if lost := l.find(d.number, []byte(other.Key)); lost != nil {
						lost.linked = append(lost.linked, string(r.Key))
					}
				}
			}
			return true
		})
	}
}

// BeginTrace starts a new Trace. Call it before each command.
func (l *Losses) BeginTrace() { l.trace = new(Trace) }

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
	lost := l.find(k.DB, []byte(k.Key))
	if lost == nil || lost.unknown {
		return lost != nil
	}
	e, stored := l.stored(k)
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
		if d.lost == nil {
			continue
		}
		d.lost.Ascend(0, func(pos uint64, r dict.Record) bool {
			k := KeyName{d.number, string(r.Key)}
			if l.Has(k, now) {
				dropped = append(dropped, LostKey{k, l.find(k.DB, r.Key).version == 0})
			}
			if l.Has(k, 0) { // at time 0, Has also finds a placeholder that has expired
				s.open(k.DB).remove(place{pos: pos}, r.Key)
			}
			return true
		})
		d.lost = nil
	}
	s.losses = nil
	slices.SortFunc(dropped, func(a, b LostKey) int { return cmp.Or(cmp.Compare(a.DB, b.DB), cmp.Compare(a.Key, b.Key)) })
	return dropped
}

// BeginUnit must be called together with Space.Begin.
func (l *Losses) BeginUnit() {
	if l != nil {
		l.replaced = nil
	}
}

// UndoUnit must be called together with Space.Undo. The unknown keys that the unit has replaced become unknown again.
// The keys that were lost during the unit stay lost.
func (l *Losses) UndoUnit() {
	if l != nil {
		for _, lost := range l.replaced {
			lost.unknown = true
		}
	}
}

// stored is like Space.Find, but includes hidden keys.
func (l *Losses) stored(k KeyName) (Entry, bool) {
	key := []byte(k.Key)
	r, ok := l.space.db(k.DB).keys.Get(l.space.position(key), key)
	return l.space.entryOf(r), ok
}

// find returns the state of a key, or nil if it was never lost.
func (l *Losses) find(db int, key []byte) *loss {
	if index := l.space.db(db).lost; index != nil {
		if r, found := index.Get(l.space.position(key), key); found {
			return l.all[binary.LittleEndian.Uint64(r.Data)]
		}
	}
	return nil
}

// entry is like find, but adds the key if necessary.
func (l *Losses) entry(k KeyName) *loss {
	d, key := l.space.open(k.DB), []byte(k.Key)
	if d.lost == nil {
		d.lost = new(dict.Table)
	}
	if c := new(dict.Cursor); !c.Seek(d.lost, l.space.position(key), key, nil) {
		c.Put(key, nil, binary.LittleEndian.AppendUint64(nil, uint64(len(l.all))), nil)
		l.all = append(l.all, new(loss))
	}
	return l.find(k.DB, key)
}

func (l *Losses) isUnknown(db int, key []byte) bool {
	lost := l.find(db, key)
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
	if l.trace.LookedUp = append(l.trace.LookedUp, k); l.Has(k, v.at.Logged) {
		l.trace.UsedLost, l.trace.UsedUnknown = true, l.trace.UsedUnknown || l.isUnknown(v.index, key)
	}
}

func (l *Losses) noteWalk(v *View) {
	if l != nil {
		l.walk(v)
	}
}

func (l *Losses) walk(v *View) {
	if l.trace != nil && v.data().lost != nil {
		l.trace.Walked = true
	}
}

func (l *Losses) noteWrite(db int, key []byte) {
	if l != nil && l.trace != nil {
		l.trace.Written = append(l.trace.Written, KeyName{db, string(key)})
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

// noteArrival is called before a slot move replaces or removes a key.
func (l *Losses) noteArrival(db int, key []byte) {
	if l != nil {
		l.forget(db, key)
	}
}

// skipsPatch reports whether the edits that a slot move sends for key must be skipped, because its value is lost.
// Applying them would fail and abort the move. The key becomes unknown instead.
func (l *Losses) skipsPatch(db int, key []byte) bool {
	if l == nil || !l.Has(KeyName{db, string(key)}, 0) {
		return false
	}
	l.Lose(KeyName{db, string(key)})
	return true
}

// forget marks an unknown key as known again, because it is being replaced or deleted. A placeholder needs no such
// step: the write changes the key's version, so Has no longer matches it.
func (l *Losses) forget(db int, key []byte) {
	if lost := l.find(db, key); lost != nil && lost.unknown {
		lost.unknown, l.replaced = false, append(l.replaced, lost)
	}
}
