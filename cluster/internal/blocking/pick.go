package blocking

import (
	"cmp"
	"slices"

	"github.com/raftkv/raftkv/fsm"
)

// Limits on the waiters picked for one entry. The remaining waiters go into the next entry.
const (
	maxPicked      = 1024
	maxPickedBytes = 256 << 10
)

// Serves returns how many commands like w the current value of w.Keys[i] can satisfy.
type Serves func(db int, w *fsm.Wait, i int) int

// Pick returns the waiters to run in the next entry, oldest first:
//   - urgent waiters;
//   - waiters whose keys already have data;
//   - waiters that the entry's own writes, as listed by fills, may satisfy.
//
// Each must later be passed to Finish, PutBack or Abandon.
func (l *List) Pick(serves Serves, fills func(func(fsm.Fill))) []*Waiter {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.picks++
	p := picker{l: l, bytes: maxPickedBytes}
	l.urgent = slices.DeleteFunc(l.urgent, func(w *Waiter) bool { return !l.available(w) || p.take(w, false) })
	l.ready = slices.DeleteFunc(l.ready, func(s *keyWaiters) bool {
		s.ready = p.scan(s, serves)
		return !s.ready
	})
	fills(p.fill)
	for len(p.moved) > 0 {
		next := p.moved[0]
		p.moved = p.moved[1:]
		p.fill(next)
	}
	l.work.Store(int64(len(l.urgent) + len(l.ready)))
	slices.SortFunc(p.taken, func(a, b *Waiter) int { return cmp.Compare(a.seq, b.seq) })
	return p.taken
}

// picker holds the state of one Pick call.
type picker struct {
	l     *List
	taken []*Waiter
	bytes int        // remaining capacity of the entry
	moved []fsm.Fill // data that picked waiters may move to other keys
}

// take adds w to the entry and reports whether it fit. afterWrites is true if w depends on the
// entry's own writes.
func (p *picker) take(w *Waiter, afterWrites bool) bool {
	if len(p.taken) == maxPicked || len(p.taken) > 0 && w.Size > p.bytes {
		return false
	}
	w.state, w.Blocked = inFlight, afterWrites
	p.taken = append(p.taken, w)
	p.bytes -= w.Size
	if w.want.To != nil {
		p.moved = append(p.moved, fsm.Fill{DB: w.DB, Key: w.want.To, Max: max(w.want.Moves, 1)})
	}
	return true
}

// scan takes the waiters that a key's current value can satisfy. It reports whether there were any,
// in which case the key must be scanned again after the entry.
func (p *picker) scan(s *keyWaiters, serves Serves) (found bool) {
	for l := s.first; l != nil; l = l.newer {
		for at := p.nextOf(l); at != nil; at = p.nextOf(l) {
			n := serves(s.id.db, &at.w.want, at.key)
			found = found || n > 0
			if at.w.readOnly() { // each reader has its own start ID
				l.next = at.next
				if n > 0 && !p.take(at.w, false) {
					return true
				}
				continue
			}
			p.serve(l, n, false)
			break
		}
		l.next = l.first // rewind: the entry's writes may satisfy skipped waiters
	}
	return found
}

// fill takes the waiters that a write in the entry may satisfy.
func (p *picker) fill(f fsm.Fill) {
	s := p.l.byKey[dbKey{f.DB, string(f.Key)}]
	if s == nil {
		return
	}
	for l := s.first; l != nil; l = l.newer {
		if l.first.w.readOnly() {
			p.serve(l, maxPicked, true)
		} else {
			p.serve(l, f.Max, true)
		}
	}
}

// serve takes up to n waiters from a queue.
func (p *picker) serve(l *queue, n int, afterWrites bool) {
	for at := p.nextOf(l); at != nil && n > 0 && p.take(at.w, afterWrites); at = p.nextOf(l) {
		n--
	}
}

// nextOf returns the first node of a queue whose waiter is available.
func (p *picker) nextOf(l *queue) *node {
	if l.pick != p.l.picks {
		l.pick, l.next = p.l.picks, l.first
	}
	for l.next != nil && !p.l.available(l.next.w) {
		l.next = l.next.next
	}
	return l.next
}
