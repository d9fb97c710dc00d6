package vector

import "slices"

// freeBatch is the number of nodes that one step frees.
const freeBatch = 2048

// sweep removes the doomed nodes from the graph, in three phases: it replaces the links to them, frees
// them, and queues the nodes that can no longer be reached.
type sweep struct {
	survivors bitset // the graph's other nodes at the start
	cursor    uint32 // the next survivor to repair, or none
	highest   uint32 // the repaired survivor with the most levels, or none

	reached bitset   // from the entry
	stack   []uint32 // reached nodes whose links are yet to be followed
	// maxRelinks bounds the work for nodes that stay unreachable, as short vectors do under IP.
	maxRelinks int
}

// maintain does a step of the sweep or compacts the store, and reports whether it did either.
func (x *Index) maintain(w *walker) bool {
	if _, due := x.workQueue.size(); !due || !x.sweepMu.TryLock() {
		return false
	}
	defer x.sweepMu.Unlock()
	switch s := x.sweep; {
	case s == nil:
		x.exclusive(x.startMaintenance)
	case s.cursor != none:
		x.repairSome(w, s)
	case x.doomed.len > 0:
		x.exclusive(func() { x.freeSome(s) })
	default:
		x.traceSome(w, s)
	}
	return true
}

// startMaintenance runs exclusively.
func (x *Index) startMaintenance() {
	b := &x.workQueue
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case 2*b.dead.len > b.graph.len: // too little is left to repair
		x.dropGraph()
	case b.needsSweep():
		x.doomed = b.dead.without(&bitset{})
		x.startSweep(x.doomed.len)
	case x.store.sparse():
		x.compact()
	}
	b.sparse = x.store.sparse()
}

// startSweep runs exclusively, with the workQueue's lock.
func (x *Index) startSweep(maxRelinks int) {
	s := &sweep{survivors: x.workQueue.graph.without(&x.doomed), cursor: none, highest: none, maxRelinks: maxRelinks}
	if x.doomed.len > 0 {
		s.cursor = s.survivors.next(0)
	}
	x.sweep, x.workQueue.sweeping = s, true
}

func (x *Index) repairSome(w *walker, s *sweep) {
	x.layoutMu.RLock()
	defer x.layoutMu.RUnlock()
	for ; s.cursor != none && w.hasTime(); s.cursor = s.survivors.next(s.cursor + 1) {
		top := w.level(s.cursor)
		for level := range top + 1 {
			x.repair(w, s.cursor, level)
		}
		if s.highest == none || top > w.level(s.highest) {
			s.highest = s.cursor
		}
	}
}

// repair replaces the doomed nodes in a list of n with as many of their neighbors.
func (x *Index) repair(w *walker, n uint32, level int) {
	mu := x.listLock(n)
	mu.Lock()
	defer mu.Unlock()
	l := w.list(n, level)
	w.links = l.appendTo(w.links[:0])
	if w.steps++; !slices.ContainsFunc(w.links, x.doomed.has) {
		return
	}
	w.clearVisited()
	w.visit(n)
	for _, link := range w.links {
		w.visit(link)
	}
	w.chosen = w.chosen[:0]
	for _, link := range w.links {
		if x.doomed.has(link) {
			w.chosen = append(w.chosen, w.expand(w.list(link, level))...)
		}
	}
	count := len(w.links)
	candidates := w.rank(n, slices.DeleteFunc(w.chosen, x.doomed.has))
	w.links = w.diversify(slices.DeleteFunc(w.links, x.doomed.has), candidates, count)
	for _, c := range candidates {
		if len(w.links) < count && !slices.Contains(w.links, c.number()) {
			w.links = append(w.links, c.number())
		}
	}
	if l.set(w.links); 2*len(w.links) < count {
		x.workQueue.relink(n)
	}
}

// freeSome runs exclusively, after the last link to a doomed node is gone.
func (x *Index) freeSome(s *sweep) {
	if x.doomed.has(x.entry.Load()) {
		x.entry.Store(s.highest)
	}
	b := &x.workQueue
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, n := 0, x.doomed.next(0); i < freeBatch && n != none; i, n = i+1, x.doomed.next(n) {
		for _, set := range []*bitset{&x.doomed, &b.graph, &b.dead, &b.waiting} {
			set.remove(n)
		}
		x.store.free(n)
	}
	if x.doomed.len == 0 {
		x.doomed = bitset{}
	}
	b.sparse = x.store.sparse()
}

// traceSome follows links from the entry. When none are left, it ends the sweep.
func (x *Index) traceSome(w *walker, s *sweep) {
	x.layoutMu.RLock()
	defer x.layoutMu.RUnlock()
	s.reach(x.entry.Load())
	for ; len(s.stack) > 0 && w.hasTime(); w.steps++ {
		n := s.stack[len(s.stack)-1]
		s.stack, w.links = s.stack[:len(s.stack)-1], w.links[:0]
		for level := range w.level(n) + 1 {
			w.links = w.list(n, level).appendTo(w.links)
		}
		for _, link := range w.links {
			s.reach(link)
		}
	}
	if len(s.stack) > 0 {
		return
	}
	b := &x.workQueue
	b.mu.Lock()
	defer b.mu.Unlock()
	lost := s.survivors.without(&s.reached)
	for n := lost.next(0); n != none && s.maxRelinks > 0; n = lost.next(n + 1) {
		b.waiting.add(n)
		s.maxRelinks--
	}
	x.sweep, b.sweeping = nil, false
}

func (s *sweep) reach(n uint32) {
	if !s.reached.has(n) {
		s.reached.add(n)
		s.stack = append(s.stack, n)
	}
}
