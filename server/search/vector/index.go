// Package vector finds the nearest neighbors of a vector, by exact scan (FLAT) or in a hierarchical
// navigable small world graph (HNSW).
//
// An Index keeps a compact code of each vector, not the vector itself. A query ranks the codes, and
// then loads the few originals that can be in its result through a callback, so the distances that it
// reports are exact. The package knows nothing of keys or documents, and starts no goroutines: the
// caller's workers drive the background work by calling Link. DESIGN.md explains the structures.
package vector

import (
	"fmt"
	"sync"
	"sync/atomic"
	"unsafe"
)

// Index is a set of vectors with IDs that the caller assigns. Memory is best if the IDs are dense,
// and math.MaxUint32 is not a valid ID. An Index is safe for concurrent use.
//
// Locks are taken in the order of their fields.
type Index struct {
	config   Config
	codec    *codec
	scratch  sync.Pool // of *walker
	entry    atomic.Uint32
	sweepMu  sync.Mutex // guards sweep, and keeps the numbers of the graph's nodes stable
	sweep    *sweep     // nil unless one is in progress
	mu       sync.RWMutex
	members  members      // guarded by mu
	layoutMu sync.RWMutex // read-locked by background work, which therefore delays no Add or Remove
	// The following fields can be read with mu or layoutMu. Adding or freeing a node outside the graph
	// needs mu. Moving rows, freeing a node of the graph and changing doomed need both.
	store     store
	doomed    bitset          // dead nodes that the sweep is removing; they get no new links or members
	listLocks [256]sync.Mutex // by node, for writers of its lists
	workQueue workQueue
}

// New returns an empty index.
func New(c Config) (*Index, error) {
	if c.Dim < 1 || c.Dim > maxDim {
		return nil, fmt.Errorf("vector dimension %d is not between 1 and %d", c.Dim, maxDim)
	}
	x := &Index{config: c.withDefaults(), codec: newCodec(c)}
	x.store = newStore(x.config, x.codec)
	x.entry.Store(none)
	return x, nil
}

// Add sets the vector of id, and does not retain blob. Queries find the vector at once. If Add returns
// ErrSize or ErrNotFinite, the index is unchanged.
func (x *Index) Add(id uint32, blob []byte) error {
	w := x.getWalker()
	defer x.putWalker(w)
	if err := w.setTarget(blob); err != nil {
		return err
	}
	hash := w.hash(w.target)

	x.mu.Lock()
	defer x.mu.Unlock()
	x.remove(id)
	s := &x.store
	n := s.find(hash, func(n uint32, r *record) bool { return s.equal(r, w.target) && !x.doomed.has(n) })
	if n == none {
		if !s.hasRoom(hash) {
			x.layoutMu.Lock()
			s.reserve(hash)
			x.layoutMu.Unlock()
		}
		n = s.add(w.target, hash)
	}
	r := s.record(n)
	if r.first == none && s.m > 0 {
		x.workQueue.added(n)
	}
	r.noise = max(r.noise, w.target.noise)
	x.members.attach(id, n, r)
	return nil
}

// Remove removes the vector of id, if there is one.
func (x *Index) Remove(id uint32) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.remove(id)
}

// Has reports whether id has a vector.
func (x *Index) Has(id uint32) bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.members.node(id) != none
}

// Len returns the number of vectors.
func (x *Index) Len() int {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.members.len
}

// Bytes returns the allocated memory, without the scratch space of queries and background work.
func (x *Index) Bytes() int64 {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return int64(int(unsafe.Sizeof(*x)) + x.store.bytes() + x.members.bytes() + x.doomed.bytes() + x.workQueue.bytes())
}

// Backlog returns the number of vectors that wait to be linked, plus one if other background work is due.
func (x *Index) Backlog() int {
	n, maintenance := x.workQueue.size()
	if maintenance {
		n++
	}
	return n
}

// remove needs mu.
func (x *Index) remove(id uint32) {
	n := x.members.node(id)
	if n == none {
		return
	}
	r := x.store.record(n)
	if x.members.detach(id, r); r.first == none && x.workQueue.emptied(n) {
		x.store.free(n)
		x.workQueue.setSparse(x.store.sparse())
	}
}

// exclusive runs fn while no query, write or link is in flight.
func (x *Index) exclusive(fn func()) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.layoutMu.Lock()
	defer x.layoutMu.Unlock()
	fn()
}
