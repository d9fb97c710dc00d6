package blocking

// keyWaiters holds the waiters for one key.
type keyWaiters struct {
	id dbKey
	// first and last are the ends of the list of queues, oldest first. There is usually one; more for consumer
	// groups or different value types.
	first, last *queue
	byClass     map[class]*queue // nil until there is a second queue
	ready       bool             // the key is in List.ready
}

// class is what the waiters in a queue have in common.
type class struct {
	typ              int
	readOnly, claims bool
	group            string
	minIdle          int64
	minLen           int
}

func classOf(w *Waiter) class {
	return class{int(w.want.For), w.readOnly(), w.want.Claims, string(w.want.Group), w.want.MinIdle, w.want.MinLen}
}

// queue is a FIFO of a key's waiters that compete for the same data: the waiters on a list that need the
// same length, the readers of a stream, or the consumers of one group with the same CLAIM option.
type queue struct {
	owner        *keyWaiters
	class        class
	first, last  *node
	older, newer *queue // the owner's other queues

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
	c, l := classOf(p.w), s.first
	if l != nil && l.class != c {
		if s.byClass == nil {
			s.byClass = map[class]*queue{l.class: l}
		}
		l = s.byClass[c]
	}
	if l == nil {
		l = s.addQueue(c)
	}
	l.add(p)
}

func (s *keyWaiters) addQueue(c class) *queue {
	l := &queue{owner: s, class: c, older: s.last}
	if s.last == nil {
		s.first = l
	} else {
		s.last.newer, s.byClass[c] = l, l
	}
	s.last = l
	return l
}

func (s *keyWaiters) removeQueue(l *queue) {
	if l.older == nil {
		s.first = l.newer
	} else {
		l.older.newer = l.newer
	}
	if l.newer == nil {
		s.last = l.older
	} else {
		l.newer.older = l.older
	}
	delete(s.byClass, l.class)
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
	if l.first == nil {
		l.owner.removeQueue(l)
	}
	return l.owner
}
