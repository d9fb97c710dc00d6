package session

import (
	"errors"
	"math"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// ErrUnblocked is the answer to a client that CLIENT UNBLOCK ERROR woke.
const ErrUnblocked resp.Error = "UNBLOCKED client unblocked via CLIENT UNBLOCK"

// patience returns how long a data command waits if it finds nothing; 0 is for ever. waits is
// false if it does not wait. Nothing waits over HTTP.
func (s *Session) patience(args [][]byte, decl *spec.Command) (limit time.Duration, waits bool) {
	if decl.Flags&spec.Blocking == 0 || s.conn == nil {
		return 0, false
	}
	ms, waits := s.Machine.Patience(args)
	return Patience(ms), waits
}

// Patience is a number of milliseconds, or the longest Duration, which is 292 years.
func Patience(ms int64) time.Duration {
	return time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// LongestWait is how many milliseconds a client may wait from now on: the end must be a 64-bit
// time.
func LongestWait(now time.Time) int64 { return math.MaxInt64 - now.UnixMilli() }

// runBlocking runs a command that may wait. What came before it in the pipeline is answered
// first, and what comes after it waits, too.
func (s *Session) runBlocking(args [][]byte, decl *spec.Command, limit time.Duration) {
	g := &s.segment
	g.flush()
	args = cloneArgs(args) // what it leaves behind need not stay for as long as it waits
	s.current = args
	if s.final {
		s.in.done()
		s.in.reader.Release()
	}
	g.blocks, g.patience = true, limit
	s.add(args, decl)
	g.flush()
	g.blocks = false
}

// park prepares the segment's only command for its wait. The pipeline begins the wait, because
// it may hand it to another goroutine.
func (g *segment) park(ps []api.Proposal) {
	s, it := g.s, &g.items[0]
	if s.flushBeforeWait() != nil {
		g.drop(it)
		return
	}
	g.mark = 0
	g.release()                 // it may wait for days, and only moves what is there
	if s.Monitors.some.Load() { // as in Redis, before it waits
		s.Monitors.tell(s, it.db, it.decl, it.args)
		it.shown = true
	}
	g.parked = ps
	g.mistyped = g.writes && g.patience > 0 && s.Machine.Mistyped(&ps[0].Proposal)
}

// enlistParked hands the parked command to the leader's list of waiters.
func (s *Session) enlistParked() {
	g := &s.segment
	it := &g.items[0]
	b := &blocked{s: s, decl: it.decl, args: it.args, db: it.db}
	b.begin(g.patience, g.enlist)
}

// awaitParked answers the parked command when its wait has ended.
func (s *Session) awaitParked() {
	g := &s.segment
	var why Ending
	for waits := true; waits; {
		b := s.wait.Load()
		why = b.await()
		<-g.wait.ready // comes soon: the command was served or taken back
		if why == Served && misdirected(g.wait.results[0].err) && s.in.left() {
			why = Gone // it must not wait again
		}
		waits = g.rewait(b, &why)
	}
	s.busy = s.waited < shortWait
	if g.parked != nil {
		g.unpark(why)
	}
	g.finish()
}

// shortWait is how long a client waits at most that has much to do. To grow a new stack after each
// wait would take a tenth of the leader's time.
const shortWait = 50 * time.Millisecond

// enlist puts the parked command among those that wait.
func (g *segment) enlist(served func()) (takeBack func()) {
	g.wait.begin(g.parked, 0)
	p := g.parked[0]
	done := p.Done
	p.Done = func(reply []byte, err error) {
		done(reply, err)
		served()
	}
	return g.s.Replicator.Wait(p)
}

// unpark answers the command after its wait.
func (g *segment) unpark(why Ending) {
	s, it, ps := g.s, &g.items[0], g.parked
	g.parked = nil
	switch r := &g.wait.results[0]; {
	case r.err == nil && len(r.reply) == 0:
		g.wait.end()
		if why == TimedOut {
			// Another node may lead by now, and have what the client waits for.
			if _, err := s.barrier(s.Relays()); err != nil {
				why = Gone
			} else if p := &ps[0].Proposal; s.found(p) || g.mistyped && s.Machine.Mistyped(p) {
				// The log was slower than the timeout, which only counts for who finds nothing. But if
				// this node was paused, the client may have given up long ago, unnoticed.
				if !s.in.left() {
					g.submit(ps)
					return
				}
				why = Gone
			}
		}
		g.replies(func(it *item) { g.unserved(it, why) })
	case r.err != nil && isAway(r.err):
		g.sendAway(it)
	default:
		g.outcome()
	}
}

// unserved answers a command that got nothing and took nothing.
func (g *segment) unserved(it *item, why Ending) {
	s := g.s
	switch why {
	case TimedOut:
		s.out.w.NullArray()
		return
	case Unblocked:
		s.Stats.Of(it.decl).Failed()
		s.writeError(s.out.w, ErrUnblocked)
		return
	case forbidden:
		if !s.refresh() {
			break
		}
		if err := s.permitted(it.decl, it.args); err != nil {
			g.deny(it, err)
			return
		}
	}
	g.drop(it)
}

// sendAway ends a wait on a node that no longer leads. A client that follows REDIRECT is told the
// next leader. The command has taken nothing.
func (g *segment) sendAway(it *item) {
	if s := g.s; s.redirects {
		var other *api.NotLeaderError
		if _, err := s.Replicator.ReadBarrier(s.ctx); errors.As(err, &other) { // it waits for the election
			g.wait.end()
			g.replies(func(it *item) { g.fail(it, other) })
			return
		}
	}
	g.drop(it)
}

// drop closes the connection without an answer. The command took nothing, so a client that
// is still there connects again and repeats it. Redis's error for this case, UNBLOCKED, makes
// some programs give up.
func (g *segment) drop(it *item) {
	it.refused = true
	g.s.closing = true
}

// awaitHere has a blocking read wait on a follower until this node has what it waits for. It
// returns false if the command is answered otherwise, or not at all.
func (g *segment) awaitHere(it *item, p *api.Content) (reads bool) {
	s := g.s
	if s.flushBeforeWait() != nil {
		g.drop(it)
		return false
	}
	g.mark = 0
	until := time.Now().Add(g.patience)
	keys, there := s.look(p)
	for !there {
		left := g.patience
		if left > 0 {
			left = max(time.Until(until), 1)
		}
		var why Ending
		g.waitAgain(func() {
			b := &blocked{s: s, decl: it.decl, args: it.args, db: it.db}
			why = s.attend(b, left, func(func()) (stop func()) {
				stop = s.arrivals.await(it.db, keys, func(why Ending) { b.end(why) })
				if s.found(p) { // it has come just before
					b.end(Served)
				}
				return stop
			})
			if why == TimedOut { // what was acknowledged by now counts
				if _, err := s.Replicator.FollowerBarrier(s.ctx); err != nil {
					why = Gone
				}
			}
		})
		if why == Served || why == TimedOut {
			there = s.found(p)
		}
		if !there && why != Served {
			g.unserved(it, why)
			return false
		}
	}
	return true
}

// look says whether a blocking read finds something here now, and which keys it waits for. "$"
// in p becomes the last ID of the stream.
func (s *Session) look(p *api.Content) (keys [][]byte, there bool) {
	s.Machine.Await(p, s.Machine.Now(), func(w *fsm.Wait, run bool) {
		if there = run; w != nil {
			keys = w.Keys
		}
	})
	return keys, there
}

// found says whether there is something now for a client that has waited. A key that has got
// another type meanwhile does not count.
func (s *Session) found(p *api.Content) (there bool) {
	var want fsm.Wait
	s.Machine.Await(p, s.Machine.Now(), func(w *fsm.Wait, _ bool) {
		if w != nil {
			want = *w
		}
	})
	s.Machine.Serving(func(serves func(db int, w *fsm.Wait, i int) int) {
		for i := range want.Keys {
			there = there || serves(p.DB, &want, i) > 0
		}
	})
	return there
}

// isAway says whether an error means that another node leads, or none: nothing was done.
func isAway(err error) bool {
	return misdirected(err) || errors.Is(err, api.ErrNoLeader) || errors.Is(err, api.ErrShutdown) || errors.Is(err, api.ErrRemoved)
}
