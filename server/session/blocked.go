package session

import (
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/acl"
	"github.com/raftkv/raftkv/server/users"
)

// Ending says why a blocked client no longer waits.
type Ending int32

const (
	waits     Ending = iota
	Served           // what it waited for is there
	TimedOut         // the time is up, or CLIENT UNBLOCK says so
	Unblocked        // CLIENT UNBLOCK ERROR
	forbidden        // its user may no longer run the command
	Gone             // nobody waits for a reply: the client has left, or the server stops
)

// blocked is one wait of a client. It ends once, and any goroutine may end it.
type blocked struct {
	s        *Session
	ending   atomic.Int32 // an Ending
	takeBack func()
	// decl and args are a data command's. Its user may lose the permission meanwhile.
	decl *spec.Command
	args [][]byte
	db   int
	// start is when the wait began, and until when it ends at the latest; zero is never.
	start, until time.Time
	// paused says that the client waits for the end of CLIENT PAUSE, and for no command.
	paused bool
}

// end ends the wait. It returns false if that has ended already.
func (b *blocked) end(why Ending) bool {
	if !b.ending.CompareAndSwap(int32(waits), int32(why)) {
		return false
	}
	b.s.in.wake()
	return true
}

// AwaitServed blocks the client until served was called, which any goroutine may do; until
// the time is up (a limit of 0 is for ever); or until somebody ends the wait. Replies made so
// far are written first. begin starts what the client waits for, and returns what stops it.
func (s *Session) AwaitServed(limit time.Duration, begin func(served func()) (takeBack func())) Ending {
	if s.flushBeforeWait() != nil {
		return Gone
	}
	s.written = true
	return s.attend(&blocked{s: s}, limit, begin)
}

// attend is a whole wait. start starts what the client waits for, and returns what stops it.
func (s *Session) attend(b *blocked, limit time.Duration, start func(served func()) (takeBack func())) Ending {
	b.begin(limit, start)
	return b.await()
}

// begin blocks the client.
func (b *blocked) begin(limit time.Duration, start func(served func()) (takeBack func())) {
	s := b.s
	b.start = s.Now()
	if limit > 0 {
		b.until = time.Now().Add(limit)
	}
	b.takeBack = start(func() { b.end(Served) })
	s.wait.Store(b)
	if b.decl != nil && !s.Users.InForce(s.table) { // it may have lost the permission just before
		b.reconsider(s.Users.Table())
	}
}

// lasts says whether the wait goes on. If so, a read from the client ends when the wait does.
func (b *blocked) lasts() bool {
	s := b.s
	if Ending(b.ending.Load()) != waits {
		return false
	}
	// Whoever ends the wait does so first and then moves the deadline. So the deadline is set
	// before the look.
	_ = s.conn.SetReadDeadline(b.until)
	switch {
	case s.Stopping.Err() != nil, s.ctx.Err() != nil:
		b.end(Gone)
	case !b.until.IsZero() && !time.Now().Before(b.until):
		b.end(TimedOut)
	}
	return Ending(b.ending.Load()) == waits
}

// await reads from the client until the wait ends. So it notices when the client leaves, and no
// second goroutine is needed. What the client sends meanwhile is run afterwards.
func (b *blocked) await() Ending {
	s := b.s
	for b.lasts() {
		if !s.in.hear() {
			b.end(Gone)
		}
	}
	s.wait.Store(nil)
	s.in.armed = true
	s.in.touch()
	why := Ending(b.ending.Load())
	if why != Served {
		b.takeBack()
	}
	s.waited += s.Now().Sub(b.start)
	return why
}

// Waits counts what clients wait for. A key counts once.
type Waits struct {
	Timed    int // clients that wait only for a time
	Keys     int
	Deletion int // keys whose deletion ends a wait: those of XREADGROUP
}

// Waits looks at all clients that are blocked now.
func (c *Clients) Waits() (n Waits) {
	keys := make(map[place]bool) // true if its deletion ends a wait
	for _, s := range c.All() {
		b := s.wait.Load()
		if b == nil {
			continue
		}
		if !b.until.IsZero() && !b.paused {
			n.Timed++
		}
		if b.decl == nil {
			continue
		}
		found, _ := spec.Keys(nil, b.decl, b.args)
		for _, k := range found {
			at := place{b.db, string(b.args[k.Pos])}
			keys[at] = keys[at] || b.decl.Name == "XREADGROUP"
		}
	}
	n.Keys = len(keys)
	for _, deletion := range keys {
		if deletion {
			n.Deletion++
		}
	}
	return n
}

// LastWrite returns an index of the log that is not before the client's last write; 0 if there
// was none.
func (s *Session) LastWrite() uint64 { return s.wrote }

// Unblock ends the client's wait as if the time were up, or with an error. It returns false
// if the client does not wait. Any goroutine may call it.
func (s *Session) Unblock(fails bool) bool {
	b := s.wait.Load()
	if b == nil || b.paused {
		return false
	}
	if fails {
		return b.end(Unblocked)
	}
	return b.end(TimedOut)
}

// Reconsider ends the waits for commands that the users in force do not permit. When it has
// returned, such a client takes nothing any more.
func (sh *Shared) Reconsider() {
	t := sh.Users.Table()
	for _, s := range sh.Clients.All() {
		if b := s.wait.Load(); b != nil {
			b.reconsider(t)
		}
	}
}

func (b *blocked) reconsider(t *users.Table) {
	if b.decl != nil && !b.permitted(t) && b.end(forbidden) {
		b.takeBack()
	}
}

// permitted says whether these users permit the data command that waits.
func (b *blocked) permitted(t *users.Table) bool {
	a := b.s.Account()
	now := t.Get(a.Name)
	return a.Same(now) && now.Check(b.decl, b.args).Reason == acl.Allowed
}
