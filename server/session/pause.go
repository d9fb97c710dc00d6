package session

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp/spec"
)

// Pause is CLIENT PAUSE: this node's clients wait with their commands. The zero value holds
// nobody back.
type Pause struct {
	now atomic.Pointer[paused] // nil: nobody waits
	mu  sync.Mutex             // held while now is replaced
}

// paused is a pause. It never changes: a longer one replaces it.
type paused struct {
	all   bool // not only writes
	until time.Time
	over  context.Context // ends when another pause replaces this one, or none
	end   context.CancelFunc
}

// Begin holds back writes, or all commands. As in Redis, it never makes a pause shorter, but the
// last call says what the pause holds back.
func (p *Pause) Begin(lasts time.Duration, all bool) {
	until := time.Now().Add(lasts)
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.now.Load()
	if old != nil && old.until.After(until) {
		until = old.until
	}
	next := &paused{all: all, until: until}
	next.over, next.end = context.WithCancel(context.Background())
	p.now.Store(next)
	if old != nil {
		old.end()
	}
}

// End lets all clients go on.
func (p *Pause) End() { p.drop(p.now.Load()) }

// drop ends a pause, unless another one has replaced it.
func (p *Pause) drop(old *paused) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if old != nil && p.now.CompareAndSwap(old, nil) {
		old.end()
	}
}

// holds says whether a command has to wait. What comes from other nodes never does. Nor does
// what another node has to run, because the client is told so at once; nor CLIENT UNPAUSE,
// which Redis makes wait, too.
func (p *Pause) holds(s *Session, decl *spec.Command) bool {
	now := p.now.Load()
	if now == nil {
		return false
	}
	if !time.Now().Before(now.until) {
		p.drop(now)
		return p.holds(s, decl)
	}
	return !s.remote && (now.all || s.mayWrite(decl)) && !s.moves(decl) && decl.FullName() != "client|unpause"
}

// awaitPause returns when a command may run, or an error if nobody waits for it any more.
func (s *Session) awaitPause(decl *spec.Command) error {
	s.segment.flush() // what came before is answered meanwhile
	if err := s.flushBeforeWait(); err != nil {
		return err
	}
	for s.Pause.holds(s, decl) {
		p := s.Pause.now.Load()
		switch {
		case p == nil:
			return nil
		case s.conn == nil:
			if err := s.sleep(p); err != nil {
				return err
			}
			continue
		}
		if s.attend(&blocked{s: s, paused: true}, time.Until(p.until), func(over func()) (takeBack func()) {
			stop := context.AfterFunc(p.over, over)
			return func() { stop() }
		}) == Gone {
			return net.ErrClosed
		}
	}
	return nil
}

// sleep waits for the end of a pause without a connection. The error says that the request has
// ended before.
func (s *Session) sleep(p *paused) error {
	t := time.NewTimer(time.Until(p.until))
	defer t.Stop()
	select {
	case <-t.C:
	case <-p.over.Done():
	case <-s.ctx.Done():
		return s.ctx.Err()
	case <-s.Stopping.Done():
		return api.ErrShutdown
	}
	return nil
}

// mayWrite says whether a pause of writes holds a command back. Like Redis, it includes
// commands that are no writes but that a master may send to its replicas.
func (s *Session) mayWrite(decl *spec.Command) bool {
	if decl.Name != "EXEC" || s.txn == nil {
		return replicates(decl)
	}
	for i := range s.txn.queue {
		if replicates(s.txn.queue[i].decl) {
			return true
		}
	}
	return false
}

func replicates(decl *spec.Command) bool {
	switch decl.Name {
	case "PFCOUNT", "PUBLISH", "SPUBLISH":
		return true
	}
	return decl.Kind == spec.Write && !readsOnly(decl)
}

// moves says whether the current command gets a redirection to the leader.
func (s *Session) moves(decl *spec.Command) bool {
	if decl.Kind == spec.Session || s.runsHere(decl) {
		return false
	}
	if _, keyed := spec.FirstKey(decl, s.current); !keyed {
		return false
	}
	_, self, known := s.Replicator.Leader()
	return known && !self
}
