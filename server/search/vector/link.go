package vector

import (
	"slices"
	"sync"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

// stepBytes is roughly how many bytes of records one step of background work compares.
const stepBytes = 2 << 20

// Link does one short step of background work: it links new vectors into the graph, repairs the graph
// after removals, and releases memory. It reports whether it found work. Call it, from any number of
// goroutines, while Backlog is positive, also for FLAT.
func (x *Index) Link() bool {
	w := x.getWalker()
	defer x.putWalker(w)
	worked := x.maintain(w)
	for w.steps = 0; w.hasTime() && x.linkNext(w); {
		worked = true
	}
	return worked
}

// hasTime reports whether a step of background work may continue.
func (w *walker) hasTime() bool { return w.steps*(headerSize+w.size) < stepBytes }

func (x *Index) linkNext(w *walker) bool {
	x.layoutMu.RLock()
	defer x.layoutMu.RUnlock()
	n := x.workQueue.claim(&x.doomed)
	if n == none {
		return false
	}
	defer x.workQueue.linked(n)
	if x.entry.CompareAndSwap(none, n) {
		return true
	}
	// From the bottom up, so that a search that descends through n finds links below.
	for level, neighbors := range x.findNeighbors(w, n) {
		x.addLinks(w, n, level, neighbors)
		for _, neighbor := range neighbors {
			x.addLinks(w, neighbor, level, []uint32{n})
		}
	}
	for {
		entry := x.entry.Load()
		if w.level(n) <= w.level(entry) || x.entry.CompareAndSwap(entry, n) {
			return true
		}
	}
}

// findNeighbors returns the nodes that n should link to, by level. The result is valid until the next call.
func (x *Index) findNeighbors(w *walker, n uint32) [][]uint32 {
	entry := x.entry.Load()
	top := min(w.level(n), w.level(entry))
	neighbors := w.neighbors[:top+1]
	w.target = w.record(n)
	start := w.descend(entry, top, linkDescentEF)
	for level := top; level >= 0; level-- {
		w.search(start, level, x.config.EFConstruction, nil)
		start = w.nearest[0]
		usable := slices.DeleteFunc(w.nearest, func(c candidate) bool { return c.number() == n || x.doomed.has(c.number()) })
		neighbors[level] = w.diversify(neighbors[level][:0], usable, w.m)
	}
	return neighbors
}

// diversify extends chosen to at most limit nodes from sorted candidates. It leaves out a candidate
// that is nearer to a chosen node than to the target, so that the links point in many directions.
func (w *walker) diversify(chosen []uint32, candidates []candidate, limit int) []uint32 {
	for _, c := range candidates {
		if len(chosen) >= limit {
			break
		}
		if !slices.ContainsFunc(chosen, func(n uint32) bool { return w.covers(w.record(n), c) }) {
			chosen = append(chosen, c.number())
		}
	}
	return chosen
}

// covers reports whether c is nearer to r than to the target. For IP that must also hold in Euclidean
// distance, or else a few long vectors would cover all others, and leave them unreachable.
func (w *walker) covers(r *record, c candidate) bool {
	w.steps++
	gap := w.gap(r, w.record(c.number()))
	return newCandidate(gap, none) < c && (w.metric != schema.IP || r.norm+2*gap < w.target.norm+2*c.value())
}

// addLinks adds links to a list of n. If they do not fit, it keeps a diverse subset.
func (x *Index) addLinks(w *walker, n uint32, level int, added []uint32) {
	mu := x.listLock(n)
	mu.Lock()
	defer mu.Unlock()
	l := w.list(n, level)
	w.links = l.appendTo(w.links[:0])
	for _, link := range added {
		if !slices.Contains(w.links, link) {
			w.links = append(w.links, link)
		}
	}
	if len(w.links) > w.maxLinks(level) {
		for _, link := range w.links {
			w.prefetch(link)
		}
		w.links = w.diversify(w.links[:0], w.rank(n, w.links), w.maxLinks(level))
	}
	l.set(w.links)
}

// rank sorts nodes by their distance from n, which becomes the target.
func (w *walker) rank(n uint32, nodes []uint32) []candidate {
	w.target, w.ranked = w.record(n), w.ranked[:0]
	for _, other := range nodes {
		w.ranked = append(w.ranked, w.rate(other))
	}
	w.steps += len(nodes)
	slices.Sort(w.ranked)
	return w.ranked
}

func (x *Index) listLock(n uint32) *sync.Mutex { return &x.listLocks[n%uint32(len(x.listLocks))] }
