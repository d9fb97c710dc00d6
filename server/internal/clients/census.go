package clients

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
)

// A Census keeps the totals over all clients that INFO and the metrics report. Clients only note that they may have
// changed, and a report measures those again, so an idle client costs nothing. A Census is safe for concurrent use,
// and the zero value is ready to use.
type Census struct {
	staleMu sync.Mutex           // no other lock is taken under it
	stale   map[*Member]struct{} // guarded by staleMu

	mu              sync.Mutex // guards the fields below, and Member.counted
	sums            Totals     // without the maximums
	inputs, outputs multiset[int]
	keys, deletions multiset[uint64]
	resuming        multiset[*Member]
}

// Figures is what a Census knows about one client.
type Figures struct {
	Blocked, Timed, Watching bool
	Input, Output, Memory    int // bytes
	// Keys holds hashes of the keys that the client is blocked on. It must not be modified.
	Keys           []uint64
	EndsOnDeletion bool // deleting one of Keys unblocks the client
	Resuming       bool // its command is no longer blocked, but is not in the statistics yet
}

// Totals summarizes the Figures of all clients.
type Totals struct {
	Blocked, Timed, Watching int
	Memory                   int
	MaxInput, MaxOutput      int
	Keys, DeletionKeys       int // distinct
}

// A Member is a client in a Census.
type Member struct {
	census  *Census // nil before Join
	client  Measurable
	stale   atomic.Bool
	left    bool // guarded by both locks of the Census
	counted Figures
}

// Measurable is a client as a Census sees it. Its methods must be safe for concurrent use.
type Measurable interface {
	ID() int64
	Figures() Figures
}

// Join adds a client. It must be called before m is shared, and be followed by Leave.
func (m *Member) Join(c *Census, client Measurable) {
	m.census, m.client = c, client
	m.Invalidate()
}

// Invalidate must follow every change to the client's Figures. It may be called with any lock held.
func (m *Member) Invalidate() {
	c := m.census
	if c == nil || m.stale.Load() {
		return
	}
	c.staleMu.Lock()
	defer c.staleMu.Unlock()
	if m.stale.Store(true); m.left {
		return
	}
	if c.stale == nil {
		c.stale = make(map[*Member]struct{})
	}
	c.stale[m] = struct{}{}
}

// Leave removes the client. Further calls do nothing.
func (m *Member) Leave() {
	c := m.census
	c.mu.Lock()
	defer c.mu.Unlock()
	c.recount(m, Figures{})
	c.staleMu.Lock()
	defer c.staleMu.Unlock()
	m.left = true
	delete(c.stale, m)
}

// Totals returns the current totals.
func (c *Census) Totals() Totals {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refresh()
	t := c.sums
	for size := range c.inputs {
		t.MaxInput = max(t.MaxInput, size)
	}
	for size := range c.outputs {
		t.MaxOutput = max(t.MaxOutput, size)
	}
	t.Keys, t.DeletionKeys = len(c.keys), len(c.deletions)
	return t
}

// Keys returns the hashes that the last call of Totals has counted in Keys or, if deletions is set, in DeletionKeys.
func (c *Census) Keys(deletions bool) []uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if deletions {
		return slices.Collect(maps.Keys(c.deletions))
	}
	return slices.Collect(maps.Keys(c.keys))
}

// Resuming returns the IDs of the clients for which Figures.Resuming is set.
func (c *Census) Resuming() (ids []int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refresh()
	for m := range c.resuming {
		ids = append(ids, m.client.ID())
	}
	return ids
}

// refresh measures the stale clients. The caller holds mu.
func (c *Census) refresh() {
	c.staleMu.Lock()
	stale := c.stale
	c.stale = nil
	c.staleMu.Unlock()
	for m := range stale {
		m.stale.Store(false) // first, so that a change during the measurement is noted
		c.recount(m, m.client.Figures())
	}
}

// recount replaces the figures of m. The caller holds mu.
func (c *Census) recount(m *Member, f Figures) {
	c.add(m, -1)
	m.counted = f
	c.add(m, 1)
}

func (c *Census) add(m *Member, sign int) {
	f := &m.counted
	c.sums.Memory += sign * f.Memory
	if f.Blocked {
		c.sums.Blocked += sign
	}
	if f.Timed {
		c.sums.Timed += sign
	}
	if f.Watching {
		c.sums.Watching += sign
	}
	if f.Resuming {
		c.resuming.add(m, sign)
	}
	if f.Input > 0 {
		c.inputs.add(f.Input, sign)
	}
	if f.Output > 0 {
		c.outputs.add(f.Output, sign)
	}
	for _, key := range f.Keys {
		if c.keys.add(key, sign); f.EndsOnDeletion {
			c.deletions.add(key, sign)
		}
	}
}

// multiset counts the occurrences of each element.
type multiset[T comparable] map[T]int

func (s *multiset[T]) add(element T, n int) {
	if *s == nil {
		*s = make(multiset[T])
	}
	if n += (*s)[element]; n != 0 {
		(*s)[element] = n
	} else if delete(*s, element); len(*s) == 0 {
		*s = nil // a map keeps its size, and so does the cost of iterating over it
	}
}
