package blocking

import (
	"bytes"
	"slices"
)

// keyWaiters holds the waiters for one key.
type keyWaiters struct {
	id     dbKey
	queues []*queue // usually one; more for consumer groups or different value types
	ready  bool     // the key is in List.ready
}

// queue is a FIFO of a key's waiters that compete for the same data: all waiters on a list, the
// readers of a stream, or the consumers of one group with the same CLAIM option.
type queue struct {
	owner       *keyWaiters
	first, last *node

	// next is the cursor of the current Pick.
	next *node
	pick uint64 // the Pick for which next is valid
}

// node is a waiter's element in a queue.
type node struct {
	w          *Waiter
	key        int // index into w.want.Keys
	queue      *queue
	prev, next *node
}

// add appends p to the matching queue, creating it if needed.
func (s *keyWaiters) add(p *node) {
	for _, l := range s.queues {
		if l.accepts(p.w) {
			l.add(p)
			return
		}
	}
	l := &queue{owner: s}
	s.queues = append(s.queues, l)
	l.add(p)
}

// accepts reports whether w belongs in the queue.
func (l *queue) accepts(w *Waiter) bool {
	first := l.first.w
	return first.want.For == w.want.For && first.readOnly() == w.readOnly() && bytes.Equal(first.want.Group, w.want.Group) &&
		first.want.Claims == w.want.Claims && first.want.MinIdle == w.want.MinIdle
}

func (l *queue) add(p *node) {
	p.queue, p.prev = l, l.last
	if l.last == nil {
		l.first = p
	} else {
		l.last.next = p
	}
	l.last = p
}

// unlink removes p from its queue, drops the queue if it is now empty, and returns the key's
// waiters.
func (p *node) unlink() *keyWaiters {
	l := p.queue
	if p.prev == nil {
		l.first = p.next
	} else {
		p.prev.next = p.next
	}
	if p.next == nil {
		l.last = p.prev
	} else {
		p.next.prev = p.prev
	}
	if l.next == p {
		l.next = p.next
	}
	s := l.owner
	if l.first == nil {
		s.queues = slices.DeleteFunc(s.queues, func(q *queue) bool { return q == l })
	}
	return s
}
