// Package pause holds the server-wide state of CLIENT PAUSE and DEBUG SLEEP. It does not know which
// commands a pause applies to.
package pause

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// A Gate implements CLIENT PAUSE. It is safe for concurrent use, and the zero value is open.
type Gate struct {
	current atomic.Pointer[Pause]
	mu      sync.Mutex // serializes updates of current
}

// A Pause describes one CLIENT PAUSE. It is immutable; extending a pause installs a new Pause.
type Pause struct {
	All    bool // pause all commands, not only writes
	Until  time.Time
	Ended  context.Context // canceled when the pause is replaced or lifted
	cancel context.CancelFunc
}

// Begin pauses writes, or all commands, for d. As in Redis, it never shortens a pause, but the
// latest call decides which commands are paused.
func (g *Gate) Begin(d time.Duration, all bool) {
	next := &Pause{All: all, Until: time.Now().Add(d)}
	next.Ended, next.cancel = context.WithCancel(context.Background())
	g.mu.Lock()
	defer g.mu.Unlock()
	old := g.current.Load()
	if old != nil && old.Until.After(next.Until) {
		next.Until = old.Until
	}
	g.current.Store(next)
	if old != nil {
		old.cancel()
	}
}

// End lifts the current pause.
func (g *Gate) End() { g.lift(g.current.Load()) }

// Current returns the pause in effect, or nil.
func (g *Gate) Current() *Pause {
	if g.current.Load() == nil { // inlined, because every command checks
		return nil
	}
	return g.unexpired()
}

func (g *Gate) unexpired() *Pause {
	for {
		p := g.current.Load()
		if p == nil || time.Now().Before(p.Until) {
			return p
		}
		g.lift(p)
	}
}

// lift ends p unless another pause has replaced it.
func (g *Gate) lift(p *Pause) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if p != nil && g.current.CompareAndSwap(p, nil) {
		p.cancel()
	}
}

// Wait blocks until p ends. It returns an error if ctx or stopping is canceled first.
func (p *Pause) Wait(ctx, stopping context.Context) error {
	select {
	case <-time.After(time.Until(p.Until)):
	case <-p.Ended.Done():
	case <-ctx.Done():
		return ctx.Err()
	case <-stopping.Done():
		return api.ErrShutdown
	}
	return nil
}

// Sleep implements DEBUG SLEEP, during which no client is served. It is safe for concurrent use,
// and the zero value is not sleeping.
type Sleep struct{ until atomic.Pointer[time.Time] }

// For starts a sleep of d, unless a longer sleep is in progress.
func (s *Sleep) For(d time.Duration) {
	until := time.Now().Add(d)
	for {
		old := s.until.Load()
		if old != nil && old.After(until) || s.until.CompareAndSwap(old, &until) {
			return
		}
	}
}

// Active reports whether a sleep may be in progress.
func (s *Sleep) Active() bool { return s.until.Load() != nil }

// Wait blocks until the sleep ends or either context is canceled.
func (s *Sleep) Wait(ctx, stopping context.Context) {
	if s.until.Load() != nil { // inlined, because every command checks
		s.wait(ctx, stopping)
	}
}

func (s *Sleep) wait(ctx, stopping context.Context) {
	for until := s.until.Load(); until != nil; until = s.until.Load() {
		left := time.Until(*until)
		if left <= 0 {
			s.until.CompareAndSwap(until, nil)
			continue
		}
		select {
		case <-time.After(left):
		case <-ctx.Done():
			return
		case <-stopping.Done():
			return
		}
	}
}
