package stream

import (
	"encoding/binary"
	"math"

	"github.com/raftkv/raftkv/fsm/internal/base/dict"
)

// claimQueue orders a group's pending entries for XREADGROUP CLAIM: released entries first, in the
// order of their release, then the others by delivery time. A group has no queue until it needs
// one.
type claimQueue struct {
	// order has a record for every pending entry. Its position is Pending.position and its key is
	// the ticket followed by the ID.
	order      *dict.Table
	lastTicket uint64
	released   int // pending entries without a consumer
}

const (
	// QueueSize is the memory of an empty claim queue.
	QueueSize = 200
	// QueuedSize is the memory that a claim queue adds to each pending entry.
	QueuedSize = 56

	queueKeySize = 8 + rawIDSize

	// danglingBit is set in the ticket of a pending entry whose stream entry is gone.
	danglingBit = 1 << 63

	releasedPosition = 0
	danglingPosition = math.MaxUint64
)

// timePosition maps a delivery time to a position between releasedPosition and danglingPosition.
func timePosition(ms int64) uint64 {
	return min(max(uint64(ms)^1<<63, releasedPosition+1), danglingPosition-1)
}

// Released reports whether the entry was given up with XNACK. It then has no consumer and no
// delivery time.
func (p Pending) Released() bool { return p.consumer == noConsumer }

func (p Pending) position() uint64 {
	switch {
	case p.ticket&danglingBit != 0:
		return danglingPosition
	case p.Released():
		return releasedPosition
	}
	return timePosition(p.Time)
}

func (p Pending) queueKey(buf *[queueKeySize]byte) []byte {
	return appendRawID(binary.BigEndian.AppendUint64(buf[:0], p.ticket), p.ID)
}

// HasQueue reports whether the group has a claim queue.
func (g *Group) HasQueue() bool { return g.queue != nil }

// Released returns the number of released entries.
func (g *Group) Released() int {
	if g.queue == nil {
		return 0
	}
	return g.queue.released
}

// EachReleased calls fn for every released entry in the order of release, except that dangling
// entries come last.
func (g *Group) EachReleased(fn func(Pending)) {
	if g.Released() == 0 {
		return
	}
	for _, from := range [...]uint64{releasedPosition, danglingPosition} {
		g.queue.order.Ascend(from, func(pos uint64, r dict.Record) bool {
			if p := g.queued(r); pos == from && p.Released() {
				fn(p)
			}
			return pos == from
		})
	}
}

// Claimable returns the number of entries that are released or were last delivered at or before
// deadline, excluding dangling entries. The group must have a queue.
func (g *Group) Claimable(deadline int64) int {
	return g.queue.order.CountRange(releasedPosition, timePosition(deadline)+1)
}

// NextClaimable returns the first of the entries that Claimable counts. There must be one.
func (g *Group) NextClaimable() Pending {
	_, r, _ := g.queue.order.Min()
	return g.queued(r)
}

// AscendClaimable calls fn for the entries that Claimable counts, until fn returns false. A group
// without a queue yields them in the order of their IDs.
func (g *Group) AscendClaimable(deadline int64, fn func(Pending) bool) {
	if g.queue == nil {
		g.Ascend(ID{}, func(p Pending) bool { return !p.Released() && p.Time > deadline || fn(p) })
		return
	}
	g.queue.order.Ascend(releasedPosition, func(pos uint64, r dict.Record) bool {
		return pos <= timePosition(deadline) && fn(g.queued(r))
	})
}

func (g *Group) queued(r dict.Record) Pending {
	p, _ := g.Find(readRawID(r.Key[8:]))
	return p
}

// CreateQueue gives the group a claim queue if it has none, in time linear in Pending. Entries
// with the same delivery time start out in the order of their IDs.
func (e Editor) CreateQueue() {
	if e.queue != nil {
		return
	}
	e.queue = &claimQueue{order: dict.New()}
	e.grow(QueueSize)
	e.Ascend(ID{}, func(p Pending) bool {
		e.enqueue(p)
		return true
	})
}

// Release takes an entry from its consumer, if any, and leaves it pending with the given delivery
// count, behind the entries released earlier. The group must have a queue.
func (e Editor) Release(id ID, count int64) {
	e.transfer(Pending{ID: id, Count: count, ticket: e.nextTicket()}, nil)
}

// MarkDangling moves a pending entry whose stream entry is gone to the end of the queue, so that
// claiming skips it only once. It stays pending.
func (e Editor) MarkDangling(p Pending) {
	p.ticket |= danglingBit
	e.store(p)
}

// nextTicket returns a number that orders an entry behind all others at the same position, or 0 if
// the group has no queue.
func (e Editor) nextTicket() uint64 {
	if e.queue == nil {
		return 0
	}
	e.queue.lastTicket++
	return e.queue.lastTicket &^ danglingBit
}

func (e Editor) enqueue(p Pending) {
	var buf [queueKeySize]byte
	e.s.ws.PutAt(e.queue.order, p.position(), p.queueKey(&buf), nil)
	e.grow(QueuedSize)
	if p.Released() {
		e.queue.released++
	}
}

// dequeue removes the entry with this ID from the queue, if the group has a queue and the entry is
// pending.
func (e Editor) dequeue(id ID) {
	if e.queue == nil {
		return
	}
	p, ok := e.Find(id)
	if !ok {
		return
	}
	var buf [queueKeySize]byte
	e.s.ws.DeleteAt(e.queue.order, p.position(), p.queueKey(&buf))
	e.grow(-QueuedSize)
	if p.Released() {
		e.queue.released--
	}
}
