// Package block suspends a client until an event, a timeout or a disconnect.
//
// The client's own goroutine waits in a socket read, so it notices a disconnect. The timeout is a
// read deadline, and other goroutines end the wait by moving that deadline. A blocked client
// therefore needs no extra goroutine and no timer.
package block

import (
	"context"
	"hash/fnv"
	"math"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/users"
)

// ErrUnblocked is the reply to a client woken by CLIENT UNBLOCK ERROR.
const ErrUnblocked resp.Error = "UNBLOCKED client unblocked via CLIENT UNBLOCK"

// A Reason says why a wait ended.
type Reason int32

// The reasons for a wait to end.
const (
	pending   Reason = iota
	Served           // the awaited event happened
	TimedOut         // the timeout expired, or CLIENT UNBLOCK TIMEOUT
	Unblocked        // CLIENT UNBLOCK ERROR
	Denied           // the user may no longer run the command
	Aborted          // the client left or the server is shutting down; send no reply
)

// Timeout converts milliseconds to a Duration, saturating at about 292 years.
func Timeout(ms int64) time.Duration {
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// MaxTimeout returns the largest timeout, in milliseconds, whose deadline fits in an int64.
func MaxTimeout(now time.Time) int64 { return math.MaxInt64 - now.UnixMilli() }

// Config is the configuration shared by all Waiters of a server.
type Config struct {
	Users    *users.Users
	Stopping context.Context // canceled when shutdown begins
	Now      func() time.Time
}

// A Waiter blocks one client. At most one Wait is in progress at a time.
type Waiter struct {
	// Waited accumulates the time spent blocked, which does not count toward a command's duration.
	// The session resets it.
	Waited time.Duration
	// OnChange must be set before the first wait. It is called, possibly on another goroutine, after the result
	// of Current or Resuming may have changed.
	OnChange func()

	cfg        *Config
	ctx        context.Context
	in         *conn.Reader
	identity   *auth.Identity
	current    atomic.Pointer[Wait]
	unrecorded atomic.Pointer[Wait] // the last wait of a data command, until Recorded
}

// Init binds w to a connection. Canceling ctx aborts its waits.
func (w *Waiter) Init(ctx context.Context, cfg *Config, in *conn.Reader, id *auth.Identity) {
	w.cfg, w.ctx, w.in, w.identity = cfg, ctx, in, id
}

// Current returns the wait in progress, or nil. It is safe for concurrent use.
func (w *Waiter) Current() *Wait { return w.current.Load() }

// Resuming returns the wait of a data command that is no longer blocked, but is not in the
// statistics yet, or nil. It is safe for concurrent use.
func (w *Waiter) Resuming() *Wait {
	if b := w.unrecorded.Load(); b != nil && Reason(b.reason.Load()) != pending {
		return b
	}
	return nil
}

// Recorded notes that the statistics include the command that was blocked last.
func (w *Waiter) Recorded() {
	w.unrecorded.Store(nil)
	w.OnChange()
}

// A Wait describes one period during which a client is blocked. Its exported fields are immutable
// after Begin.
type Wait struct {
	// Decl, Args and DB describe the blocked data command. Decl is nil for other waits.
	Decl *spec.Command
	Args [][]byte
	DB   int
	// Paused marks a wait for the end of CLIENT PAUSE.
	Paused bool
	// Start and Deadline are set by Begin. A zero Deadline means no timeout.
	Start, Deadline time.Time
	// Keys is set by Begin to hashes of the awaited keys, each with its database. Unlike Args, it stays valid
	// after the wait.
	Keys []uint64
	// Settled is closed once the command can no longer consume an element. On a forwarding follower, that is a
	// round trip after its cancellation. It is nil if the command waits outside the log.
	Settled <-chan struct{}

	waiter *Waiter
	reason atomic.Int32
	hungUp bool // see HungUp
	cancel func()
}

// A RegisterFunc subscribes to the awaited event and returns a function that cancels the
// subscription. Any goroutine may call served.
type RegisterFunc func(served func()) (cancel func())

// Begin marks the client as blocked on b. A timeout of 0 means forever. The caller must then call
// b.Await.
func (w *Waiter) Begin(b *Wait, timeout time.Duration, register RegisterFunc) {
	b.waiter, b.Start = w, w.cfg.Now()
	if timeout > 0 {
		b.Deadline = time.Now().Add(timeout)
	}
	if b.Decl != nil {
		b.Keys = b.hashKeys()
		w.unrecorded.Store(b)
	}
	b.cancel = register(func() { b.End(Served) })
	w.current.Store(b)
	w.OnChange()
	if !w.cfg.Users.IsCurrent(w.identity.UserTable()) { // the ACL changed after the command was authorized
		b.Recheck()
	}
}

// Block calls Begin and Await.
func (w *Waiter) Block(b *Wait, timeout time.Duration, register RegisterFunc) Reason {
	w.Begin(b, timeout, register)
	return b.Await()
}

// Await blocks until the wait ends. Input that arrives in the meantime is buffered.
func (b *Wait) Await() Reason {
	w := b.waiter
	for b.arm(b.Deadline) {
		if !w.in.ReadAhead() {
			b.hungUp = b.End(Aborted)
		}
	}
	reason := Reason(b.reason.Load())
	if reason != Served {
		b.cancel()
	}
	if b.Settled != nil {
		<-b.Settled // a client that is no longer listed as blocked must consume nothing
	}
	w.current.Store(nil)
	w.OnChange()
	w.in.EndWait()
	w.Waited += w.cfg.Now().Sub(b.Start)
	return reason
}

// Idle blocks, using little stack, until the wait of a data command ends or the time limit has passed, and reports
// whether the wait has ended. The zero limit means none. The caller must still call Await.
func (b *Wait) Idle(limit time.Time) (ended bool) {
	deadline := b.Deadline
	if deadline.IsZero() || !limit.IsZero() && limit.Before(deadline) {
		deadline = limit
	}
	for b.arm(deadline) {
		if !limit.IsZero() && !time.Now().Before(limit) {
			return false
		}
		if b.waiter.in.AwaitReadable(); !b.waiter.in.ReadAhead() {
			b.hungUp = b.Abort()
		}
	}
	return true
}

// arm sets the read deadline and reports whether the wait is still pending.
func (b *Wait) arm(deadline time.Time) bool {
	w := b.waiter
	if Reason(b.reason.Load()) != pending {
		return false
	}
	// End stores the reason and then moves the deadline. Use the opposite order here, so that a
	// wake-up cannot be lost.
	w.in.SetDeadline(deadline)
	switch {
	case w.cfg.Stopping.Err() != nil, w.ctx.Err() != nil:
		b.End(Aborted)
	case !b.Deadline.IsZero() && !time.Now().Before(b.Deadline):
		b.End(TimedOut)
	}
	return Reason(b.reason.Load()) == pending
}

// End ends the wait and returns false if it had already ended. It is safe for concurrent use.
func (b *Wait) End(reason Reason) bool {
	if !b.reason.CompareAndSwap(int32(pending), int32(reason)) {
		return false
	}
	b.waiter.OnChange()
	b.waiter.in.Wake()
	return true
}

// Recheck cancels the blocked command if the current users no longer allow it, so that the command
// cannot consume an element after Recheck returns. It is safe for concurrent use.
func (b *Wait) Recheck() {
	if b.Decl != nil && !b.Allowed() && b.End(Denied) {
		b.cancel()
	}
}

// Abort cancels the blocked command of a client that is being disconnected. It does not wait for Settled, and returns
// false if the wait had already ended. It is safe for concurrent use.
func (b *Wait) Abort() bool {
	if b.Decl == nil || !b.End(Aborted) {
		return false
	}
	b.cancel()
	return true
}

// HungUp reports whether the wait was aborted by the end of the client's input. Such a client may still be reading.
func (b *Wait) HungUp() bool { return b.hungUp }

// Allowed reports whether the current users allow the blocked data command.
func (b *Wait) Allowed() bool {
	t := b.waiter.cfg.Users.Table()
	a, loggedIn := b.waiter.identity.Latest()
	return loggedIn && a.Check(b.Decl, b.Args).Reason == acl.Allowed && auth.CheckStanding(t, b.Decl, b.Args) == nil
}

// EndsOnDeletion reports whether deleting one of the keys ends the wait.
func (b *Wait) EndsOnDeletion() bool { return b.Decl != nil && b.Decl.EndsOnDeletion }

// hashKeys computes Keys. Nodes compare these hashes, so the function must not change.
func (b *Wait) hashKeys() []uint64 {
	positions, _ := spec.Keys(make([]spec.KeyPos, 0, 4), b.Decl, b.Args)
	if b.Decl.AwaitsFirstKey {
		positions = positions[:1]
	}
	hashes, db := make([]uint64, len(positions)), utf8.AppendRune(make([]byte, 0, utf8.UTFMax), rune(b.DB))
	for i, p := range positions {
		h := fnv.New64a()
		h.Write(db)
		h.Write(b.Args[p.Pos])
		hashes[i] = h.Sum64()
	}
	return hashes
}
