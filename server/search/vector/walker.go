package vector

import (
	"slices"
	"sync/atomic"
)

// maxPrefetch bounds the bytes of a record that are prefetched. The CPU's own prefetcher does the rest.
const maxPrefetch = 1024

// The number of nodes that a descent keeps per level. A wrong turn while linking splits a cluster permanently.
const (
	queryDescentEF = 4
	linkDescentEF  = 16
)

// walker searches the graph for a target, and holds the scratch space of one goroutine.
type walker struct {
	*codec
	*store // usable only with Index.mu or Index.layoutMu
	target *record
	steps  int // distances computed

	encoded          *record // the target, unless that is a node
	original, loaded *original

	visited  []uint64 // a bit per node
	touched  []uint32 // the nodes in visited
	frontier minHeap
	nearest  minHeap // complemented during a search, and sorted after it

	unlinked      bitset
	ranked        []candidate
	links, chosen []uint32
	neighbors     [maxLevel + 1][]uint32
}

func (x *Index) getWalker() *walker {
	if w, ok := x.scratch.Get().(*walker); ok {
		return w
	}
	return &walker{codec: x.codec, store: &x.store, encoded: x.codec.newRecord(), original: x.config.newOriginal(), loaded: x.config.newOriginal()}
}

func (x *Index) putWalker(w *walker) {
	w.target, w.steps = nil, 0
	x.scratch.Put(w)
}

func (w *walker) setTarget(blob []byte) error {
	if err := w.original.decode(blob); err != nil {
		return err
	}
	w.target = w.encoded
	w.encode(w.target, w.original)
	return nil
}

// rate returns n with its gap to the target.
func (w *walker) rate(n uint32) candidate { return newCandidate(w.gap(w.target, w.record(n)), n) }

func (w *walker) prefetch(n uint32) {
	prefetch(w.records.at(n), min(w.records.stride, maxPrefetch))
}

// clearVisited starts a new traversal.
func (w *walker) clearVisited() {
	for _, n := range w.touched {
		w.visited[n/64] = 0
	}
	w.touched = w.touched[:0]
	if words := w.records.cap/64 + 1; len(w.visited) < words {
		w.visited = make([]uint64, words+words/4)
	}
}

func (w *walker) visit(n uint32) {
	w.visited[n/64] |= 1 << (n % 64)
	w.touched = append(w.touched, n)
}

// expand visits and returns the unvisited nodes of l, and prefetches their records.
func (w *walker) expand(l *list) []uint32 {
	links, start := l.links(), len(w.touched)
	touched, visited := slices.Grow(w.touched, len(links))[:start+len(links)], w.visited
	end := start
	for i := range links { // without branches, which would be unpredictable
		n := atomic.LoadUint32(&links[i])
		word := visited[n/64]
		visited[n/64] = word | 1<<(n%64)
		touched[end] = n
		end += int(^word >> (n % 64) & 1)
	}
	w.touched = touched[:end]
	fresh := touched[start:end]
	for _, n := range fresh {
		w.prefetch(n)
	}
	w.steps += len(fresh)
	return fresh
}

// descend searches the levels above level, and returns the nearest node. It keeps ef nodes per level,
// because a greedy walk often ends in the wrong cluster.
func (w *walker) descend(entry uint32, level, ef int) candidate {
	best := w.rate(entry)
	for l := w.level(entry); l > level; l-- {
		w.search(best, l, ef, nil)
		best = w.nearest[0]
	}
	return best
}

// guide lets a query steer a search.
type guide interface {
	// accepts reports whether n can be in the result. Other nodes are only passed through.
	accepts(n uint32) bool
	// proceed reports whether the search should go on.
	proceed() bool
}

// search leaves up to ef nodes of one level in nearest, and reports whether it ran to its end.
// g may be nil.
func (w *walker) search(start candidate, level, ef int, g guide) bool {
	w.clearVisited()
	w.visit(start.number())
	w.frontier, w.nearest = w.frontier[:0], w.nearest[:0]
	limit := w.consider(start, ef, g)
	for len(w.frontier) > 0 && w.frontier[0] <= limit {
		if g != nil && !g.proceed() {
			return false
		}
		fresh := w.expand(w.list(w.frontier.pop().number(), level))
		for _, n := range fresh {
			if c := w.rate(n); c < limit {
				limit = w.consider(c, ef, g)
			}
		}
		if len(w.frontier) > 0 {
			prefetch(w.base.at(w.frontier[0].number()), w.base.stride)
		}
	}
	for i, c := range w.nearest {
		w.nearest[i] = ^c
	}
	slices.Sort(w.nearest)
	return true
}

// consider adds c to a search, and returns the bound that further candidates must beat.
func (w *walker) consider(c candidate, ef int, g guide) candidate {
	w.frontier.push(c)
	switch {
	case g != nil && !g.accepts(c.number()):
	case len(w.nearest) < ef:
		w.nearest.push(^c)
	default:
		w.nearest.replaceTop(^c)
	}
	if len(w.nearest) < ef {
		return ^candidate(0)
	}
	return ^w.nearest[0]
}
