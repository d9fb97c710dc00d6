package keyspace

import "iter"

// eventBatch is the number of events or notifications that are packed, and later delivered, at a time.
const eventBatch = 16384

// An eventList holds the events or the notifications of a log entry. It packs each full batch, because one
// command can have a million keys. It has functions instead of methods, because Go would compile the methods of a
// generic type again in every package that can reach a Space.
type eventList[T packable[T]] struct {
	packed []packedEvents
	tail   []T // follows packed; at most eventBatch
}

// packable converts between an Event or Notification and its parts.
type packable[T any] interface {
	parts() (tag eventTag, key []byte, fields iter.Seq[[]byte])
	fromParts(tag eventTag, key []byte, fields iter.Seq[[]byte]) T
}

// eventTag is an Event or Notification without its key and fields.
type eventTag struct {
	kind     Kind
	position uint16
	class    Class
	event    string
	db       int
	client   int64
}

// packedEvents is a full batch.
type packedEvents struct {
	keys   keyList[eventTag]
	fields []iter.Seq[[]byte] // by position in the batch; nil if no item has fields
}

func countEvents[T packable[T]](l *eventList[T]) int { return len(l.packed)*eventBatch + len(l.tail) }

// packEvents empties l.tail, which must be full.
func packEvents[T packable[T]](l *eventList[T]) {
	var p packedEvents
	for i, item := range l.tail {
		tag, key, fields := item.parts()
		if appendKey(&p.keys, tag, key); fields != nil {
			if p.fields == nil {
				p.fields = make([]iter.Seq[[]byte], eventBatch)
			}
			p.fields[i] = fields
		}
	}
	l.packed, l.tail = append(l.packed, p), truncate(l.tail, 0)
}

// unpackEvents appends the batch at index i of l to list.
func unpackEvents[T packable[T]](l *eventList[T], list []T, i int) []T {
	var zero T
	p, start := &l.packed[i], len(list)
	for tag, key := range taggedKeys(&p.keys) {
		var fields iter.Seq[[]byte]
		if p.fields != nil {
			fields = p.fields[len(list)-start]
		}
		list = append(list, zero.fromParts(tag, key, fields))
	}
	return list
}

// truncateEvents keeps the first n items of l.
func truncateEvents[T packable[T]](l *eventList[T], n int) {
	if i := n / eventBatch; i < len(l.packed) {
		l.tail = unpackEvents(l, l.tail[:0], i)
		l.packed = truncate(l.packed, i)
	}
	l.tail = truncate(l.tail, n-len(l.packed)*eventBatch)
}

// drainEvents calls fn with each batch, and empties l.
func drainEvents[T packable[T]](l *eventList[T], fn func([]T)) {
	var batch []T
	for i := range l.packed {
		batch = unpackEvents(l, batch[:0], i)
		l.packed[i] = packedEvents{}
		fn(batch)
	}
	fn(l.tail)
	*l = eventList[T]{}
}

func (e Event) parts() (eventTag, []byte, iter.Seq[[]byte]) {
	return eventTag{kind: e.Kind, position: e.Position, db: e.DB, client: e.Client}, e.Key, nil
}

func (Event) fromParts(tag eventTag, key []byte, _ iter.Seq[[]byte]) Event {
	if tag.kind == Flushed || tag.kind == Replaced {
		key = nil
	}
	return Event{tag.kind, tag.position, tag.db, key, tag.client}
}

func (n Notification) parts() (eventTag, []byte, iter.Seq[[]byte]) {
	return eventTag{class: n.Class, event: n.Event, db: n.DB, client: n.Client}, n.Key, n.Fields
}

func (Notification) fromParts(tag eventTag, key []byte, fields iter.Seq[[]byte]) Notification {
	return Notification{Class: tag.class, Event: tag.event, DB: tag.db, Key: key, Fields: fields, Client: tag.client}
}
