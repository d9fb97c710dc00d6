package clients

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
)

// A Registry holds the connected clients by ID. It is safe for concurrent use, and the zero value
// is ready to use.
type Registry[C interface{ ID() int64 }] struct {
	lastID atomic.Int64
	open   atomic.Int64
	mu     sync.Mutex
	byID   map[int64]C // guarded by mu
}

// RandomizeIDs moves the sequence of IDs to a random start, so that in practice no two processes
// issue the same ID. IDs have 14 digits, which JavaScript and Lua represent and print exactly.
func (r *Registry[C]) RandomizeIDs() { r.lastID.Store(1e13 + rand.Int64N(8e13)) }

// NextID returns an unused client ID.
func (r *Registry[C]) NextID() int64 { return r.lastID.Add(1) }

// Add registers a client. The caller must later call Remove and then SocketClosed.
func (r *Registry[C]) Add(c C) {
	r.open.Add(1)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byID == nil {
		r.byID = make(map[int64]C)
	}
	r.byID[c.ID()] = c
}

// Remove unregisters a client. Its socket counts as open until SocketClosed.
func (r *Registry[C]) Remove(c C) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.byID, c.ID())
}

// SocketClosed records that a removed client's socket is closed.
func (r *Registry[C]) SocketClosed() { r.open.Add(-1) }

// Len returns the number of registered clients.
func (r *Registry[C]) Len() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.byID)
}

// Open returns the number of open sockets, including the lingering sockets of removed clients.
func (r *Registry[C]) Open() int64 { return r.open.Load() }

// Get returns the client with the given ID.
func (r *Registry[C]) Get(id int64) (C, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c, ok := r.byID[id]
	return c, ok
}

// All returns the clients sorted by ID.
func (r *Registry[C]) All() []C {
	r.mu.Lock()
	list := make([]C, 0, len(r.byID))
	for _, c := range r.byID {
		list = append(list, c)
	}
	r.mu.Unlock()
	slices.SortFunc(list, func(a, b C) int { return cmp.Compare(a.ID(), b.ID()) })
	return list
}
