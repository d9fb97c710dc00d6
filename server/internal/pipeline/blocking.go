package pipeline

import (
	"errors"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/internal/block"
)

// blockingState is the state of a batch whose only command may block.
type blockingState struct {
	enabled   bool
	timeout   time.Duration  // 0 means forever
	deadline  time.Time      // when it times out, however often it is retried; zero for never
	waiting   []api.Proposal // the command, while it is blocked
	wrongType bool           // one of its keys had the wrong type before the wait
	hadData   bool           // the command could be served when it arrived
	attempts  int            // consecutive retries after a leader change
}

// FlushBlocking is like Flush, for a batch whose only item is a blocking command. If Blocked reports
// true afterwards, the caller must call BeginWait and then FinishWait, possibly on another
// goroutine.
func (b *Batch) FlushBlocking(timeout time.Duration) {
	b.blocking.enabled, b.blocking.timeout, b.blocking.deadline = true, timeout, time.Time{}
	if timeout > 0 {
		b.blocking.deadline = time.Now().Add(timeout)
	}
	b.Flush()
	b.blocking.enabled = false
	b.Waiter.Recorded()
}

// Blocked reports whether the batch holds a blocking command that has yet to be answered.
func (b *Batch) Blocked() bool { return b.blocking.waiting != nil }

func (b *Batch) markBlocked(ps []api.Proposal) {
	if b.refuseIfDiverged() {
		return
	}
	it := &b.items[0]
	if b.Session.FlushOutput() != nil {
		b.drop(it)
		return
	}
	b.mark = 0
	b.memory.Release() // the command may wait for days, and can only move existing data, not add any
	b.showBlocked(it)
	b.blocking.waiting, *b.scratch = ps, scratch{} // the log may refer to the command after a cancellation
	b.blocking.wrongType = b.writes && b.blocking.timeout > 0 && b.cfg.Machine.HasWrongType(&ps[0].Proposal)
	b.blocking.hadData = b.writes && b.canServe(&ps[0].Proposal)
}

// showBlocked sends a command to the monitors before it blocks, and not again afterward, as Redis does.
func (b *Batch) showBlocked(it *item) {
	if !it.monitored && b.cfg.Monitors.Active() {
		b.FeedMonitors(it.db, it.decl, it.args)
	}
	it.monitored = true
}

// BeginWait registers the blocked command with the leader.
func (b *Batch) BeginWait() {
	wait, settled := b.items[0].newWait(), make(chan struct{})
	wait.Settled = settled
	b.Waiter.Begin(wait, b.blocking.timeout, func(served func()) (cancel func()) {
		b.results.expect(b.blocking.waiting, 0)
		p := b.blocking.waiting[0]
		done := p.Done
		p.Done = func(reply []byte, err error) {
			done(reply, err)
			close(settled)
			served()
		}
		return b.cfg.Log.Wait(p)
	})
}

func (it *item) newWait() *block.Wait { return &block.Wait{Decl: it.decl, Args: it.args, DB: it.db} }

// FinishWait blocks until the blocked command's wait ends, and answers the command.
func (b *Batch) FinishWait() {
	var reason block.Reason
	var wait *block.Wait
	for waiting := true; waiting; {
		wait = b.Waiter.Current()
		reason = wait.Await()
		<-b.results.ready // arrives promptly: the command was served or canceled
		if reason == block.Served && isStaleView(b.results.list[0].err) && b.In.Disconnected() {
			reason = block.Aborted // do not retry for a client that has left
		}
		if b.waitUnserved() {
			waiting = b.retryUnservedWait(wait, &reason)
		} else {
			waiting = b.retryWait(wait, &reason)
		}
	}
	if b.Blocked() {
		b.answerBlocked(reason, wait.HungUp())
	}
	b.finish()
	b.Waiter.Recorded()
}

// retryWait restarts a wait that failed because the leader or the ACL changed, for the rest of its
// timeout. It reports whether the command is waiting again. If it is not, the caller must write the
// reply, unless retryWait has already done so and the batch is no longer blocked.
func (b *Batch) retryWait(wait *block.Wait, reason *block.Reason) (waiting bool) {
	state, r := &b.blocking, &b.results.list[0]
	if !isStaleView(r.err) || !b.Route.ForwardsWrites() {
		return false
	}
	if state.attempts++; b.cfg.Now().Sub(wait.Start) > time.Second {
		state.attempts = 1
	}
	if state.attempts > maxAttempts {
		return false
	}
	if r.err = nil; *reason != block.Served { // nothing was consumed, so treat it as canceled
		return false
	}
	isLeader, err := b.catchUp()
	if err != nil {
		r.err = err
		return false
	}
	p := &state.waiting[0]
	if p.Forward && p.Users < b.cfg.Users.Revision() { // however often the users change, the client keeps waiting
		state.attempts = 0
	}
	if p.Forward, p.Users = !isLeader, b.cfg.Users.Revision(); !wait.Allowed() {
		*reason = block.Denied
		return false
	}
	if !wait.Deadline.IsZero() {
		state.timeout = max(time.Until(wait.Deadline), 1)
	}
	if isLeader || b.writes {
		b.BeginWait()
		return true
	}
	b.items[0].args = p.Commands[0].Args // keep the ID that "$" was resolved to
	b.results.reset()
	state.waiting, state.enabled = nil, true
	b.writeReplies(b.readOne)
	state.enabled = false
	return false
}

// answerBlocked answers the blocked command after its wait.
func (b *Batch) answerBlocked(reason block.Reason, hungUp bool) {
	ps := b.blocking.waiting
	b.blocking.waiting = nil
	switch r := &b.results.list[0]; {
	case r.err == nil && len(r.reply) == 0:
		b.results.reset()
		if hungUp && b.missedFirstRun(&ps[0].Proposal) {
			b.propose(ps)
			return
		}
		if reason == block.TimedOut {
			// Confirm that there is no data: a new leader may have accepted a write.
			if now, err := b.readBarrier(b.Route.ForwardsWrites()); err != nil {
				reason = block.Aborted
			} else if b.isOverdue(&ps[0].Proposal, now) {
				// The wait timed out before the command ran, only because replication was slow. Run
				// the command, unless the client has disconnected, which is likely if this process
				// was stalled.
				if !b.In.Disconnected() || b.missedFirstRun(&ps[0].Proposal) {
					b.propose(ps)
					return
				}
				reason = block.Aborted
			}
		}
		b.writeReplies(func(it *item) { b.replyUnserved(it, reason) })
	case isLeaderUnavailable(r.err):
		b.redirectBlocked()
	default:
		b.replyWithResults()
	}
}

// missedFirstRun reports whether a blocking command had data on arrival, but was canceled before it ran because its
// client closed its side of the connection. Redis runs a command before it notices the end of the input, and a client
// that has only half-closed expects the reply. After a long wait the result is false: the client has probably left,
// and must consume nothing.
func (b *Batch) missedFirstRun(p *api.Content) bool {
	const maxWait = time.Second
	return b.blocking.hadData && b.Waiter.Waited < maxWait && b.canServe(p)
}

// isOverdue reports whether a command whose wait timed out at log time now should have run by then.
func (b *Batch) isOverdue(p *api.Content, now int64) bool {
	m := b.cfg.Machine
	return b.canServe(p) || m.RunsAtTimeout(p.Commands[0].Args) || b.blocking.wrongType && m.HasWrongType(p) || m.MissedRun(p, now-b.Waiter.Waited.Milliseconds())
}

// isLeaderUnavailable reports whether a command had no effect because it did not reach a usable
// leader.
func isLeaderUnavailable(err error) bool {
	return isStaleView(err) || errors.Is(err, api.ErrNoLeader) || errors.Is(err, api.ErrShutdown) || errors.Is(err, api.ErrRemoved)
}

// redirectBlocked ends a wait on a node that has lost leadership. A client that understands REDIRECT
// is sent to the new leader; any other client is disconnected.
func (b *Batch) redirectBlocked() {
	if b.Route.RedirectsEnabled() {
		if _, err := b.readBarrier(false); isNotLeader(err) { // waits for the election
			b.results.reset()
			b.writeReplies(func(it *item) { b.fail(it, err) })
			return
		}
	}
	b.drop(&b.items[0])
}

// refuseIfDiverged answers the blocking command with an error if the node has diverged, and reports whether it did.
func (b *Batch) refuseIfDiverged() bool {
	err := auth.DivergenceError(b.cfg.Users.Table())
	if err != nil {
		b.writeReplies(func(it *item) { b.refuse(it, err) })
	}
	return err != nil
}

// blockOnFollower waits until a blocking read has data on this follower. It reports whether the caller
// must run the read. Otherwise the command has been answered or dropped.
func (b *Batch) blockOnFollower(it *item, p *api.Content) (ready bool) {
	if b.Session.FlushOutput() != nil {
		b.drop(it)
		return false
	}
	b.mark = 0
	deadline := time.Now().Add(b.blocking.timeout)
	keys, ready := b.probe(p)
	if ready {
		return true
	}
	capture := b.cfg.KeyWatcher.Captures.Add(b.cfg.Machine.NewBlockedRead(p, b.Out.Replies.Proto()))
	defer capture.Stop()
	hasData := func() bool {
		captured := capture.Reply() != nil
		return b.canServe(p) || captured // canServe waits until the entry with that reply is visible
	}
	for !ready {
		b.showBlocked(it)
		var reason block.Reason
		b.waitBetweenReplies(func() { reason = b.awaitKeys(it, keys, deadline, hasData) })
		ready = (reason == block.Served || reason == block.TimedOut) && hasData()
		if ready = ready || reason == block.TimedOut && b.cfg.Machine.RunsAtTimeout(it.args); !ready && reason != block.Served {
			b.replyUnserved(it, reason)
			return false
		}
	}
	reply := capture.Reply()
	if reply != nil {
		b.Out.Replies.Raw(reply)
		b.chargeRead(it, reply)
	}
	return reply == nil
}

// awaitKeys blocks the client on this follower until one of the keys changes, unless hasData reports true.
func (b *Batch) awaitKeys(it *item, keys [][]byte, deadline time.Time, hasData func() bool) block.Reason {
	timeout := b.blocking.timeout
	if timeout > 0 {
		timeout = max(time.Until(deadline), 1)
	}
	wait := it.newWait()
	var stop func()
	reason := b.Waiter.Block(wait, timeout, func(served func()) (cancel func()) {
		stop = sync.OnceFunc(b.cfg.KeyWatcher.Watch(wait, keys))
		if hasData() { // the data arrived before Watch
			served()
		}
		return stop
	})
	stop() // Block does not cancel a wait that was served

	if reason == block.TimedOut { // writes acknowledged before the timeout still count
		if _, err := b.readBarrier(true); err != nil {
			return block.Aborted
		}
	}
	// This node may have applied a revocation and then the data, before the wait was checked again.
	if (reason == block.Served || reason == block.TimedOut) && b.usersChanged() && !wait.Allowed() {
		return block.Denied
	}
	return reason
}

// replyUnserved answers a blocking command that consumed nothing.
func (b *Batch) replyUnserved(it *item, reason block.Reason) {
	switch reason {
	case block.TimedOut:
		b.Out.Replies.NullArray()
		return
	case block.Unblocked:
		b.Recorder.Stats.Of(it.decl).Failed()
		b.WriteError(b.Out.Replies, block.ErrUnblocked)
		return
	case block.Denied:
		if !b.Identity.RefreshUser() {
			break
		}
		if err := b.Identity.Authorize(it.decl, it.args); err != nil {
			b.reject(it, err)
			return
		}
	}
	b.drop(it)
}

// drop closes the connection without a reply. The command consumed nothing, so the client can
// reconnect and retry. Redis replies UNBLOCKED here, which some applications treat as fatal.
func (b *Batch) drop(it *item) {
	it.refused = true
	b.Session.Quit()
}

// probe reports whether a blocking read has data now, and returns the keys that it waits on. It
// resolves "$" in p to the stream's last ID.
func (b *Batch) probe(p *api.Content) (keys [][]byte, ready bool) {
	m := b.cfg.Machine
	m.Await(p, m.Now(), func(w *fsm.Wait, run bool) {
		if ready = run; w != nil {
			keys = w.Keys
		}
	})
	return keys, ready
}

// canServe reports whether a blocked command has data now. Unlike probe, it does not treat a key of
// the wrong type as ready.
func (b *Batch) canServe(p *api.Content) (ready bool) {
	m := b.cfg.Machine
	var wait fsm.Wait
	m.Await(p, m.Now(), func(w *fsm.Wait, _ bool) {
		if w != nil {
			wait = *w
		}
	})
	m.Serving(m.Now(), func(serves func(db int, w *fsm.Wait, i int) int) {
		for i := range wait.Keys {
			ready = ready || serves(p.DB, &wait, i) > 0
		}
	})
	return ready
}
