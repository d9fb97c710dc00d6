package keyspace

import (
	"bytes"
	"iter"
	"slices"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
	"github.com/raftkv/raftkv/resp/bigcopy"
)

// Event describes a change to one key or to many. Events are node-local and not part of the state.
type Event struct {
	Kind Kind
	// Position identifies the command of Client that caused the event, or is 0; see entry.Command.
	Position uint16
	DB       int
	Key      []byte // valid only during the callback; nil if many keys are affected
	// Client is the local connection that caused the event, or 0.
	Client int64
}

// Kind is the type of an Event.
type Kind uint8

const (
	// Changed means that a key or its contents were written.
	Changed Kind = iota + 1
	// Removed means that a command deleted a key.
	Removed
	// Expired means that log time reached the deadline of a key or one of its fields. The key may
	// still be stored.
	Expired
	// Flushed means that a database was emptied.
	Flushed
	// Replaced means that any key in any database may have changed: a snapshot was restored,
	// databases were swapped, or too many keys expired to list.
	Replaced
)

// Events collects events and notifications in order.
type Events struct {
	// Client is the connection whose commands are running.
	Client int64
	// Position identifies the running command, or is 0.
	Position uint16

	list     eventList[Event]
	notified eventList[Notification]
	keys     []byte // backs the keys of both lists
}

// maxRetainedEvents caps the buffer capacity retained from one log entry to the next.
const maxRetainedEvents = 4096

// Take calls fn with the collected events and notifications, if any, and resets e. If there are many, it
// calls fn several times, with all events before the notifications.
func (e *Events) Take(fn func([]Event, []Notification)) {
	e.Client = 0
	list, notified := e.list.tail, e.notified.tail
	if len(list)+len(notified)+len(e.list.packed)+len(e.notified.packed) == 0 {
		return
	}
	if cap(list) > maxRetainedEvents || cap(notified) > maxRetainedEvents { // always so after packing
		e.takeMany(fn)
		return
	}
	if fn(list, notified); cap(e.keys) > maxRetainedEvents*64 {
		e.keys = nil
	}
	e.list.tail, e.notified.tail, e.keys = truncate(list, 0), truncate(notified, 0), e.keys[:0]
}

// takeMany is Take for lists that are too large to retain.
func (e *Events) takeMany(fn func([]Event, []Notification)) {
	drainEvents(&e.list, func(batch []Event) { fn(batch, nil) })
	drainEvents(&e.notified, func(batch []Notification) { fn(nil, batch) })
	e.keys = nil
}

// add appends an event. For a long key it omits an event that repeats the previous one, because each event copies the
// key and one command may write to that key any number of times.
func (e *Events) add(kind Kind, db int, key []byte) {
	const shortKey = 32
	if n := len(e.list.tail); n > 0 && len(key) > shortKey {
		if tag, last, _ := e.list.tail[n-1].parts(); tag == (eventTag{kind: kind, position: e.Position, db: db, client: e.Client}) && bytes.Equal(last, key) {
			return
		}
	}
	e.packEvents()
	e.list.tail = append(e.list.tail, Event{kind, e.Position, db, e.clone(key), e.Client})
}

// packEvents makes room for an event.
func (e *Events) packEvents() {
	if len(e.list.tail) == eventBatch {
		packEvents(&e.list)
		e.keys = nil
	}
}

func (e *Events) notify(class Class, event string, db int, key []byte) {
	if len(e.notified.tail) == eventBatch {
		packEvents(&e.notified)
		e.keys = nil
	}
	n := Notification{Class: class, Event: event, DB: db, Key: e.clone(key), Client: e.Client}
	e.notified.tail = append(e.notified.tail, n)
}

// clone copies key into the buffer. Earlier copies stay valid when the buffer grows.
func (e *Events) clone(key []byte) []byte {
	start := len(e.keys)
	e.keys = bigcopy.Append(e.keys, key)
	return e.keys[start:len(e.keys):len(e.keys)]
}

// addAll adds an event that affects many keys.
func (e *Events) addAll(kind Kind, db int) {
	e.packEvents()
	e.list.tail = append(e.list.tail, Event{Kind: kind, Position: e.Position, DB: db, Client: e.Client})
}

// SetEvents makes s collect events in e. A nil e stops collection.
func (s *Space) SetEvents(e *Events) { s.events = e }

// SetNotifications makes s collect notifications of the given classes in e. A nil e stops
// collection.
func (s *Space) SetNotifications(classes Class, e *Events) {
	if e == nil || classes&(ByKey|ByEvent|SubkeyChannels) == 0 { // no channel is enabled
		classes = 0
	}
	s.notified, s.classes = e, classes
}

// Notify emits a keyspace notification, if its class is enabled. event is Redis's event name.
func (t *Txn) Notify(class Class, event string, key []byte) { t.NotifyIn(t.index, class, event, key) }

// NotifyIn is Notify for a key of another database.
func (t *Txn) NotifyIn(db int, class Class, event string, key []byte) {
	if t.space.classes&class != 0 {
		t.space.notified.notify(class, event, db, key)
	}
}

// NotifiesFields reports whether NotifyFields needs the names of the fields.
func (t *Txn) NotifiesFields() bool {
	return t.space.classes&SubkeyChannels != 0 && t.space.classes&Hashes != 0
}

// NotifyFields is Notify for an event that concerns fields of a hash. It copies the names.
func (t *Txn) NotifyFields(event string, key []byte, names [][]byte) {
	var fields iter.Seq[[]byte]
	if t.NotifiesFields() {
		copies := make([][]byte, len(names))
		for i, name := range names {
			copies[i] = t.space.notified.clone(name)
		}
		fields = slices.Values(copies)
	}
	t.notifyFields(event, key, fields)
}

func (t *Txn) notifyFields(event string, key []byte, fields iter.Seq[[]byte]) {
	if t.Notify(Hashes, event, key); t.NotifiesFields() {
		list := t.space.notified.notified.tail
		list[len(list)-1].Fields = fields
	}
}

// NotifyOverwrite emits "overwritten" if the value that was last stored replaced another, and "type_changed"
// if their types differ. It is for commands that replace a value regardless of its contents.
func (t *Txn) NotifyOverwrite(key []byte) {
	if replaced := t.space.lastStore; replaced != 0 {
		t.Notify(replaced&Overwrites, "overwritten", key)
		t.Notify(replaced&TypeChanges, "type_changed", key)
	}
}

// noteOverwrite records for NotifyOverwrite that a live value was replaced.
func (s *Space) noteOverwrite(old, next Type) {
	if s.lastStore = Overwrites; old != next {
		s.lastStore |= TypeChanges
	}
}

// reportExpired counts an expired key that was just removed, and emits its notifications. A hash whose
// fields all expired has no deadline of its own in Redis, so it gets "hexpired" and "del" instead. active
// is false if a command came across the key.
func (t *Txn) reportExpired(key []byte, m *meta, obj *object, active bool) {
	var h Expiring
	if own := m.expireAt.byLog(t.space.wallOffset); obj != nil && (own == 0 || own > t.at.Logged) { // an inline hash has no field deadlines
		h = t.space.expiringBy(obj, m.first)
	}
	if h == nil {
		t.announceExpiry(key, expiry{}, active)
	} else {
		t.announceExpiry(key, expiry{h.Len(), h.Names, true}, active) // nothing modifies a removed value, so a large one need not be copied
	}
}

// announceExpiry counts and notifies an expiry, or withholds it.
func (t *Txn) announceExpiry(key []byte, x expiry, active bool) {
	switch {
	case active && t.space.isLeaving(key):
		t.withhold(key, x)
	case x.fields == 0:
		t.space.counts.ExpiredKeys.add(1, active)
		t.Notify(Expiries, "expired", key)
	default:
		t.space.counts.ExpiredFields.add(x.fields, active)
		if t.notifyFields("hexpired", key, x.names); x.emptied {
			t.Notify(Generic, "del", key)
		}
	}
}

// EmitReplaced emits a Replaced event.
func (s *Space) EmitReplaced() {
	if s.events != nil {
		s.events.addAll(Replaced, 0)
	}
}

// emit records an event for key and adds the key's length to Space.Written.
func (t *Txn) emit(kind Kind, key []byte) {
	t.space.losses.noteWrite(t.index, key)
	t.space.written += len(key)
	t.space.changed = true
	if x := t.space.export; x != nil && kind != Expired { // removeFields decides for expired fields
		x.touch(t.index, key)
	}
	if t.space.events != nil {
		t.space.events.add(kind, t.index, key)
	}
}

// maxExpiredEvents caps the number of Expired events emitted for one log entry.
const maxExpiredEvents = 10_000

// EmitExpired emits Expired events for the keys and hash fields that expired between the previous
// log entry and now. last and lastOffset are the log time and wall-clock offset of that entry. Call
// EmitExpired before RemoveDue, which may not reach these keys until much later.
func (s *Space) EmitExpired(last, lastOffset, now int64) {
	if s.events == nil {
		return
	}
	left := maxExpiredEvents
	for _, d := range s.allDue(now) {
		emit := func(index *deadlineIndex, after, until int64) {
			if index.Len() == 0 || until <= after || until < 0 {
				return
			}
			index.Ascend(uint64(max(0, after+1)), func(at uint64, r dict.Record) bool {
				if int64(at) > until || left < 0 {
					return false
				}
				if s.mask.hides(r.Key) {
					return true
				}
				if left--; left >= 0 {
					s.events.add(Expired, d.number, r.Key)
				}
				return true
			})
		}
		emit(&d.logDeadlines, last, now)
		emit(&d.fieldDeadlines, last, now)
		emit(&d.wallDeadlines, last+lastOffset, now+s.wallOffset)
	}
	if left < 0 {
		s.events.addAll(Replaced, 0)
	}
}
