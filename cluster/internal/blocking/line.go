package blocking

import "bytes"

// spot has those that wait for a key.
type spot struct {
	id    id
	lines []*line // one, unless there are groups, or waiters for different types
	due   bool    // it is in List.due
}

// line has those of them that can be served by the same things: for a list all, for a
// stream its readers, or the consumers of a group. The longest waiting is first.
type line struct {
	spot        *spot
	first, last *place

	// next is where Pick goes on if it takes more than once from the line.
	next *place
	pick uint64 // the Pick that next is about
}

// place is a waiter's place in a line.
type place struct {
	w          *Waiter
	key        int // number of the key in w.want.Keys
	line       *line
	prev, next *place
}

// add puts a place at the end of its line.
func (s *spot) add(p *place) {
	for _, l := range s.lines {
		if l.takes(p.w) {
			l.add(p)
			return
		}
	}
	l := &line{spot: s}
	s.lines = append(s.lines, l)
	l.add(p)
}

// takes reports whether a waiter belongs into the line.
func (l *line) takes(w *Waiter) bool {
	first := l.first.w
	return first.want.For == w.want.For && first.reads() == w.reads() && bytes.Equal(first.want.Group, w.want.Group)
}

func (l *line) add(p *place) {
	p.line, p.prev = l, l.last
	if l.last == nil {
		l.first = p
	} else {
		l.last.next = p
	}
	l.last = p
}

// leave takes a place out of its line, and the line out of its spot if that was the last.
func (p *place) leave() *spot {
	l := p.line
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
	s := l.spot
	for i := range s.lines {
		if l.first == nil && s.lines[i] == l {
			s.lines = append(s.lines[:i], s.lines[i+1:]...)
			break
		}
	}
	return s
}
