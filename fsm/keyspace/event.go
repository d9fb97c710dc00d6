package keyspace

import (
	"github.com/raftkv/raftkv/fsm/internal/dict"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Event is what has happened to a key, or to many. Events are this node's own knowledge:
// they are no part of the state.
type Event struct {
	Kind Kind
	DB   int
	Key  []byte // good only while the listener is called; nil where it concerns many
	// Client is the connection whose command did it, 0 where no client of this node did.
	Client int64
}

// Kind is what an Event tells.
type Kind uint8

const (
	// Changed tells that a key was written, or what it holds.
	Changed Kind = iota + 1
	// Removed tells that a key is gone because a command took it away.
	Removed
	// Expired tells that the time of a key, or of a field in it, has come. It comes with the
	// logged clock, also where the key is still stored.
	Expired
	// Flushed tells that a database has no keys any more.
	Flushed
	// Replaced tells that any key of any database may be another one: a snapshot took the
	// state's place, databases were swapped, or so many keys expired at once that they are
	// not told one by one.
	Replaced
)

// Events gathers what happens to keys, in order, for who listens.
type Events struct {
	// Client is whose commands run now, see Event.
	Client int64

	list     []Event
	notified []Notification
	keys     []byte // memory for the keys of both
}

// keptEvents is how many events' memory is kept for the next ones.
const keptEvents = 4096

// Take calls fn with what has gathered, if anything has, and forgets it.
func (e *Events) Take(fn func([]Event, []Notification)) {
	e.Client = 0
	if len(e.list)+len(e.notified) == 0 {
		return
	}
	fn(e.list, e.notified)
	if cap(e.list) > keptEvents || cap(e.notified) > keptEvents || cap(e.keys) > keptEvents*64 {
		e.list, e.notified, e.keys = nil, nil, nil
	}
	clear(e.list)
	clear(e.notified)
	e.list, e.notified, e.keys = e.list[:0], e.notified[:0], e.keys[:0]
}

func (e *Events) add(kind Kind, db int, key []byte) {
	e.list = append(e.list, Event{kind, db, e.keep(key), e.Client})
}

func (e *Events) notify(class Class, event string, db int, key []byte) {
	e.notified = append(e.notified, Notification{class, event, db, e.keep(key), e.Client})
}

// keep copies a key. Where the memory moves, earlier keys stay in the old one.
func (e *Events) keep(key []byte) []byte {
	start := len(e.keys)
	e.keys = bigcopy.Append(e.keys, key)
	return e.keys[start:len(e.keys):len(e.keys)]
}

// addAll adds an event that concerns no key in particular.
func (e *Events) addAll(kind Kind, db int) {
	e.list = append(e.list, Event{Kind: kind, DB: db, Client: e.Client})
}

// Tell has what happens from now on gathered in e; nil ends it.
func (s *Space) Tell(e *Events) { s.events = e }

// Notifies has the notifications of some classes gathered in e from now on; nil ends it.
func (s *Space) Notifies(classes Class, e *Events) {
	if e == nil || classes&(ByKey|ByEvent) == 0 { // nobody could get one
		classes = 0
	}
	s.notified, s.classes = e, classes
}

// Notify tells who listens what a command has done to a key. The event is Redis's word for it.
func (t *Txn) Notify(class Class, event string, key []byte) { t.NotifyIn(t.index, class, event, key) }

// NotifyIn is Notify for a key of another database.
func (t *Txn) NotifyIn(db int, class Class, event string, key []byte) {
	if t.space.classes&class != 0 {
		t.space.notified.notify(class, event, db, key)
	}
}

// notifyExpired notifies of a key that has expired at now and is not stored any more. m is
// what it was stored with. Redis has no time for a hash as a whole whose fields all expire.
func (s *Space) notifyExpired(db int, key []byte, m *meta, now int64) {
	if s.classes&(Expiries|Hashes|Generic) == 0 {
		return
	}
	t := Txn{View{space: s, index: db}}
	if own := m.expireAt.byLog(s.ahead); own != 0 && own <= now {
		t.Notify(Expiries, "expired", key)
		return
	}
	t.Notify(Hashes, "hexpired", key)
	t.Notify(Generic, "del", key)
}

// TellReplaced tells those who listen that this space took another one's place.
func (s *Space) TellReplaced() {
	if s.events != nil {
		s.events.addAll(Replaced, 0)
	}
}

// tell notes what happened to a key, where somebody listens.
func (t *Txn) tell(kind Kind, key []byte) {
	t.space.written += len(key)
	if t.space.events != nil {
		t.space.events.add(kind, t.index, key)
	}
}

// mostExpired is how many keys that expire at one entry are told one by one.
const mostExpired = 10_000

// TellExpired tells those who listen which keys, and hashes with a field, have expired since
// the logged clock was at last and the wall clock was ahead of it by lastAhead. It comes
// before RemoveDue, which says nothing: most of them may wait long for their removal.
func (s *Space) TellExpired(last, lastAhead, now int64) {
	if s.events == nil {
		return
	}
	left := mostExpired
	for db, d := range s.dbs {
		tell := func(index *schedule, after, until int64) {
			if index.Len() == 0 || until <= after || until < 0 {
				return
			}
			index.Ascend(uint64(max(0, after+1)), func(at uint64, r dict.Record[object]) bool {
				if int64(at) > until || left < 0 {
					return false
				}
				if left--; left >= 0 {
					s.events.add(Expired, db, r.Key)
				}
				return true
			})
		}
		tell(&d.due, last, now)
		tell(&d.fading, last, now)
		tell(&d.wall, last+lastAhead, now+s.ahead)
	}
	if left < 0 {
		s.events.addAll(Replaced, 0)
	}
}
