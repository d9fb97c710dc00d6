package blocking

import (
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/fsm"
)

// The limits of one entry. The others follow in the next.
const (
	mostPicked = 1024
	mostBytes  = 256 << 10
)

// Serves says how many calls like one that waits can be answered now because of its key i.
type Serves func(db int, w *fsm.Wait, i int) int

// Pick returns those that go into the next entry, the longest waiting first:
//   - those that must run anyway;
//   - those for whom something is there already;
//   - those that may be served by what the entry brings, which fills tells.
//
// Each of them must then be given to Finish, PutBack or Abandon.
func (l *List) Pick(serves Serves, fills func(func(fsm.Fill))) []*Waiter {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.picks++
	p := picker{l: l, bytes: mostBytes}
	l.urgent = slices.DeleteFunc(l.urgent, func(w *Waiter) bool { return w.state != waits || p.take(w, false) })
	l.due = slices.DeleteFunc(l.due, func(s *spot) bool {
		s.due = p.look(s, serves)
		return !s.due
	})
	fills(p.fill)
	for len(p.moved) > 0 {
		next := p.moved[0]
		p.moved = p.moved[1:]
		p.fill(next)
	}
	l.work.Store(int64(len(l.urgent) + len(l.due)))
	slices.SortFunc(p.taken, func(a, b *Waiter) int { return cmp.Compare(a.order, b.order) })
	return p.taken
}

// picker is one call of Pick.
type picker struct {
	l     *List
	taken []*Waiter
	bytes int        // that still fit
	moved []fsm.Fill // what those that were taken may bring for others
}

// take takes a waiter into the entry, if there is room. later says that nothing is there for it
// yet.
func (p *picker) take(w *Waiter, later bool) bool {
	if len(p.taken) == mostPicked || len(p.taken) > 0 && w.Size > p.bytes {
		return false
	}
	w.state, w.Later = underway, later
	p.taken = append(p.taken, w)
	p.bytes -= w.Size
	if w.want.To != nil {
		p.moved = append(p.moved, fsm.Fill{DB: w.DB, Key: w.want.To, Most: 1})
	}
	return true
}

// look takes those who can be served by what is there for a key. It reports whether there
// was anything. Then Pick must look again after the entry.
func (p *picker) look(s *spot, serves Serves) (found bool) {
	for _, l := range s.lines {
		for at := p.nextOf(l); at != nil; at = p.nextOf(l) {
			n := serves(s.id.db, &at.w.want, at.key)
			found = found || n > 0
			if at.w.reads() { // each reads from an ID of its own
				l.next = at.next
				if n > 0 && !p.take(at.w, false) {
					return true
				}
				continue
			}
			p.serve(l, n, false)
			break
		}
		l.next = l.first // a command may bring more for those who were passed over
	}
	return found
}

// fill takes those who may be served by what a command brings.
func (p *picker) fill(f fsm.Fill) {
	s := p.l.spots[id{f.DB, string(f.Key)}]
	if s == nil {
		return
	}
	for _, l := range s.lines {
		if l.first.w.reads() {
			p.serve(l, mostPicked, true)
		} else {
			p.serve(l, f.Most, true)
		}
	}
}

// serve takes up to n waiters of a line.
func (p *picker) serve(l *line, n int, later bool) {
	for at := p.nextOf(l); at != nil && n > 0 && p.take(at.w, later); at = p.nextOf(l) {
		n--
	}
}

// nextOf returns the first in a line that was not taken yet.
func (p *picker) nextOf(l *line) *place {
	if l.pick != p.l.picks {
		l.pick, l.next = p.l.picks, l.first
	}
	for l.next != nil && l.next.w.state != waits {
		l.next = l.next.next
	}
	return l.next
}
