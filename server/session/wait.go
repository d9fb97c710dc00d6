package session

import (
	"context"
	"sync/atomic"
	"time"
)

// Context ends when the session is cut.
func (s *Session) Context() context.Context { return s.ctx }

// Block runs wait, which may take as long as it likes, and keeps reading meanwhile:
// wait's context ends when the client leaves, when it is killed and when the server
// stops. Replies made so far are written first. Within EXEC nothing may wait: the caller
// looks at InExec.
func (s *Session) Block(wait func(ctx context.Context)) { s.blockAnd(wait, s.in.readOn) }

// hearing reads from a client until over is set, and calls gone if the client leaves.
type hearing func(over *atomic.Bool, gone func())

// blockAnd is Block with a choice of who reads meanwhile.
func (s *Session) blockAnd(wait func(ctx context.Context), hear hearing) {
	s.segment.flush()
	if s.conn == nil || s.executing {
		wait(s.ctx)
		return
	}
	if s.flushBeforeWait() != nil {
		return
	}
	s.written = true
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	defer context.AfterFunc(s.Stopping, cancel)()
	gone := make(chan struct{})
	var over atomic.Bool
	_ = s.conn.SetReadDeadline(time.Time{})
	go func() {
		defer close(gone)
		hear(&over, cancel)
	}()
	s.blocked.Store(true)
	wait(ctx)
	s.blocked.Store(false)
	over.Store(true)
	s.in.wake()
	s.in.armed = true
	<-gone
	s.in.touch()
}

// Nap is DEBUG SLEEP: the server serves no client until it ends. The zero value has no
// effect.
type Nap struct{ until atomic.Pointer[time.Time] }

// For stops serving clients for that long, or longer if somebody else asked for more.
func (n *Nap) For(d time.Duration) {
	until := time.Now().Add(d)
	for {
		old := n.until.Load()
		if old != nil && old.After(until) || n.until.CompareAndSwap(old, &until) {
			return
		}
	}
}

// Lasts says whether no client is served.
func (n *Nap) Lasts() bool { return n.until.Load() != nil }

// AwaitNap returns when the server serves clients.
func (s *Session) AwaitNap() {
	for until := s.Nap.until.Load(); until != nil; until = s.Nap.until.Load() {
		left := time.Until(*until)
		if left <= 0 {
			s.Nap.until.CompareAndSwap(until, nil)
			continue
		}
		t := time.NewTimer(left)
		select {
		case <-t.C:
		case <-s.ctx.Done():
		case <-s.Stopping.Done():
		}
		t.Stop()
		if s.ctx.Err() != nil || s.Stopping.Err() != nil {
			return
		}
	}
}
