package search

import (
	"context"
	"sync/atomic"
)

// A gate is a reader-writer lock whose waits can be canceled, and whose holder can become a reader without letting
// another writer in. Whoever holds the gate may add a reader, and may write once there are no readers.
type gate struct {
	held    chan struct{} // has a value while the gate is held
	readers atomic.Int64
	drained chan struct{} // signaled when readers drops to 0
}

func (g *gate) init() { g.held, g.drained = make(chan struct{}, 1), make(chan struct{}, 1) }

func (g *gate) lock(ctx context.Context) error {
	if g.tryLock() {
		return nil
	}
	select {
	case g.held <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (g *gate) tryLock() bool {
	select {
	case g.held <- struct{}{}:
		return true
	default:
		return false
	}
}

func (g *gate) unlock() { <-g.held }

// idle reports whether there are no readers.
func (g *gate) idle() bool { return g.readers.Load() == 0 }

// awaitIdle waits for the readers to leave. The caller holds the gate, and no view: Apply may be waiting for that view
// while a reader waits for Apply.
func (g *gate) awaitIdle(ctx context.Context) error {
	for !g.idle() {
		select {
		case <-g.drained:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// addReader requires the gate.
func (g *gate) addReader() { g.readers.Add(1) }

func (g *gate) removeReader() {
	if g.readers.Add(-1) == 0 {
		notify(g.drained)
	}
}
