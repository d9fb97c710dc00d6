package task

import (
	"context"
	"sync"
	"sync/atomic"
)

// Signal broadcasts a change to any number of waiters. Call C, check the condition, then wait: a
// change after C is never missed. The zero value is ready to use.
type Signal struct {
	mu sync.Mutex
	ch chan struct{} // guarded by mu; nil while there are no waiters
}

// C returns a channel that the next Broadcast closes.
func (s *Signal) C() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

// Until waits until cond returns true, evaluating it after each Broadcast. It returns an error if ctx
// is done first.
func (s *Signal) Until(ctx context.Context, cond func() bool) error {
	for {
		changed := s.C()
		if cond() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Broadcast wakes all waiters.
func (s *Signal) Broadcast() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}

// Mutex is a mutex whose Lock can be canceled. It is a channel, so waiting for it does not stop
// the clock in a synctest bubble.
type Mutex chan struct{}

// NewMutex returns an unlocked mutex.
func NewMutex() Mutex { return make(Mutex, 1) }

// Lock acquires the mutex, or returns an error if ctx is done first.
func (m Mutex) Lock(ctx context.Context) error {
	select {
	case m <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Unlock releases the mutex.
func (m Mutex) Unlock() { <-m }

// StoreMax atomically raises v to at least x.
func StoreMax(v *atomic.Int64, x int64) {
	for old := v.Load(); old < x && !v.CompareAndSwap(old, x); old = v.Load() {
	}
}
