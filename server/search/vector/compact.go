package vector

import "slices"

// minCompaction is the number of free slots that never justifies a compaction.
const minCompaction = 16

// dropGraph frees the dead nodes, queues the graph's other nodes, and ends any sweep. It runs
// exclusively, with the workQueue's lock.
func (x *Index) dropGraph() {
	s, b := &x.store, &x.workQueue
	for n := range b.graph.all() {
		if b.dead.has(n) {
			b.waiting.remove(n)
			s.free(n)
			continue
		}
		for level := range s.level(n) + 1 {
			s.list(n, level).fill(nil)
		}
		b.waiting.add(n)
	}
	b.graph, b.dead, b.sweeping, b.sparse = bitset{}, bitset{}, false, s.sparse()
	x.sweep, x.doomed = nil, bitset{}
	x.entry.Store(none)
}

// compact copies the nodes to a new store without free slots. It runs exclusively, with the workQueue's
// lock, and not during a sweep.
func (x *Index) compact() {
	old, oldSets := x.store, x.workQueue.nodeSets
	x.store, x.workQueue.nodeSets = newStore(x.config, x.codec), nodeSets{}
	b := &x.workQueue
	moved := slices.Repeat([]uint32{none}, old.records.len)
	for from := range uint32(old.records.len) {
		r, inGraph := old.record(from), oldSets.graph.has(from)
		if r.first == none && !inGraph {
			continue
		}
		n := x.adopt(r)
		moved[from] = n
		if inGraph {
			b.graph.add(n)
		}
		if r.first == none {
			b.dead.add(n)
		}
		if oldSets.waiting.has(from) {
			b.waiting.add(n)
		}
	}
	if b.graph.len == 0 {
		return
	}
	x.entry.Store(moved[x.entry.Load()])
	for from := range oldSets.graph.all() {
		for level := range old.level(from) + 1 {
			links := old.list(from, level).links()
			for i, link := range links {
				links[i] = moved[link]
			}
			x.store.list(moved[from], level).fill(links)
		}
	}
}

// adopt copies a record of another store, with its members, and returns the new node.
func (x *Index) adopt(r *record) uint32 {
	hash := x.codec.hash(r)
	x.store.reserve(hash)
	n := x.store.add(r, hash)
	x.store.record(n).first = r.first
	for id := r.first; id != none; id = x.members.at(id).next {
		x.members.at(id).node = n
	}
	return n
}
