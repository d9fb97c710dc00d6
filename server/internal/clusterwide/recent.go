package clusterwide

import (
	"sync"
	"time"
)

// Recent caches a value that must be fetched from other nodes, so that frequent callers never wait for it. The zero
// value is ready to use. A Recent is safe for concurrent use.
type Recent[T any] struct {
	mu      sync.Mutex
	last    *fetched[T] // guarded by mu; nil before the first fetch has ended
	pending *fetched[T] // guarded by mu; the fetch in flight, if any
}

// fetched is the result of one fetch.
type fetched[T any] struct {
	began time.Time
	done  chan struct{}
	value T // valid once done is closed
}

// Get returns the cached value, which the caller must not modify. If the value is older than refreshAge, Get calls
// fetch in the background to replace it. If the value is also older than maxAge, Get waits for the new one. fetch
// receives the previous value, and must limit its own duration.
func (r *Recent[T]) Get(refreshAge, maxAge time.Duration, fetch func(last T) T) T {
	r.mu.Lock()
	f := r.last
	if r.pending == nil && f.olderThan(refreshAge) {
		r.pending = &fetched[T]{began: time.Now(), done: make(chan struct{})}
		go r.run(r.pending, f, fetch)
	}
	if r.pending != nil && f.olderThan(maxAge) {
		f = r.pending
	}
	r.mu.Unlock()
	<-f.done
	return f.value
}

// Forget drops the cached value, and the result of a fetch in flight.
func (r *Recent[T]) Forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last, r.pending = nil, nil
}

func (r *Recent[T]) run(f, last *fetched[T], fetch func(last T) T) {
	defer close(f.done)
	if last != nil {
		f.value = last.value
	}
	f.value = fetch(f.value)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pending == f {
		r.last, r.pending = f, nil
	}
}

func (f *fetched[T]) olderThan(age time.Duration) bool { return f == nil || time.Since(f.began) > age }
