package vector

import (
	"slices"
	"sync"
)

// sweepShare is the inverse of the share of dead nodes at which a sweep starts.
const sweepShare = 16

// workQueue records which nodes need background work. Its lock is taken last.
type workQueue struct {
	mu sync.Mutex
	nodeSets
	linking  []uint32 // nodes that workers are linking
	cursor   uint32   // where claim continues in waiting
	sweeping bool
	sparse   bool // the store should be compacted
}

// nodeSets holds the states of the nodes of an HNSW index.
type nodeSets struct {
	waiting bitset // nodes to link, for the first time or again
	graph   bitset // nodes that lists may link to
	dead    bitset // nodes of graph without members
}

// added notes that n has got its first member.
func (b *workQueue) added(n uint32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.dead.has(n) {
		b.dead.remove(n)
	} else {
		b.waiting.add(n)
	}
}

// emptied notes that n has lost its last member, and reports whether it can be freed at once.
func (b *workQueue) emptied(n uint32) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.graph.has(n) {
		b.dead.add(n)
		return false
	}
	b.waiting.remove(n)
	return true
}

// relink queues a node of the graph that is poorly connected.
func (b *workQueue) relink(n uint32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.waiting.add(n)
}

// claim returns a node that the caller must link and pass to linked, or none.
func (b *workQueue) claim(doomed *bitset) uint32 {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.waiting.len > 0 {
		n := b.waiting.next(b.cursor)
		if n == none {
			n = b.waiting.next(0)
		}
		b.waiting.remove(n)
		if b.cursor = n; !doomed.has(n) {
			b.graph.add(n)
			b.linking = append(b.linking, n)
			return n
		}
	}
	return none
}

func (b *workQueue) linked(n uint32) {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.linking, n)
	b.linking = slices.Delete(b.linking, i, i+1)
}

// unlinked sets dst to the nodes that a graph search may miss.
func (b *workQueue) unlinked(dst *bitset) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if dst.words, dst.len = dst.words[:0], b.waiting.len; dst.len > 0 {
		dst.words = append(dst.words, b.waiting.words...)
	}
	for _, n := range b.linking {
		dst.add(n)
	}
}

// setSparse notes whether the store should be compacted.
func (b *workQueue) setSparse(sparse bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sparse = sparse
}

// size returns the number of nodes to link, and whether maintenance is due.
func (b *workQueue) size() (unlinked int, maintenance bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting.len + len(b.linking), b.sweeping || b.sparse || b.needsSweep()
}

// needsSweep reports whether enough nodes are dead. The caller holds mu.
func (b *workQueue) needsSweep() bool { return b.dead.len*sweepShare > b.graph.len }

func (b *workQueue) bytes() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.waiting.bytes() + b.graph.bytes() + b.dead.bytes()
}
