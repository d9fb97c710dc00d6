package session

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Clients are the sessions that have a connection. The zero value is ready for use, from
// any goroutine.
type Clients struct {
	lastID atomic.Int64
	open   atomic.Int64 // connections, with those of clients that have gone but may still read
	mu     sync.Mutex
	byID   map[int64]*Session // guarded by mu
}

func (c *Clients) nextID() int64 { return c.lastID.Add(1) }

func (c *Clients) add(s *Session) {
	c.open.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byID == nil {
		c.byID = make(map[int64]*Session)
	}
	c.byID[s.id] = s
}

func (c *Clients) remove(s *Session) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byID, s.id)
}

// Len returns how many clients are connected.
func (c *Clients) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.byID)
}

// Open returns how many connections take a descriptor. One stays open for a moment after its
// client is no longer counted.
func (c *Clients) Open() int64 { return c.open.Load() }

// Get returns the session of that id.
func (c *Clients) Get(id int64) (*Session, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, ok := c.byID[id]
	return s, ok
}

// All returns the sessions ordered by id.
func (c *Clients) All() []*Session {
	c.mu.Lock()
	list := make([]*Session, 0, len(c.byID))
	for _, s := range c.byID {
		list = append(list, s)
	}
	c.mu.Unlock()
	slices.SortFunc(list, func(a, b *Session) int { return int(a.id - b.id) })
	return list
}
