package forward

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm/wire"
)

// Log is the leader's interface to the replicated log.
type Log interface {
	// Submit submits each group as cluster.Node.Submit does.
	Submit(groups [][]api.Proposal)
	// Wait submits a blocking command as cluster.Node.Wait does.
	Wait(p api.Proposal) (cancel func())
	// Timeout returns the timeout of a blocking command, or 0 for none.
	Timeout(args [][]byte) time.Duration
	// Lead blocks while this node prepares to lead term. The returned context is canceled if it
	// fails to become leader or loses leadership.
	Lead(ctx context.Context, term uint64) (context.Context, context.CancelFunc)
	// Fence logs a barrier entry in term and returns an index at or after that entry.
	Fence(ctx context.Context, term uint64) (index uint64, err error)
	// Used records a key access by a follower's client.
	Used(db int, key []byte)
}

// Leader receives proposals from followers. It is safe for concurrent use.
type Leader struct {
	log   Log
	users userRevisions

	reportedAt time.Time // used only by Progress

	mu       sync.Mutex
	sessions map[string]*session // guarded by mu; latest session by follower ID
}

// session is the leader's end of a feed.
type session struct {
	*Leader
	feed    Feed
	term    uint64
	partial []byte         // reassembly buffer for a large proposal
	pending atomic.Int64   // proposals without an outcome
	queued  atomic.Int64   // pending proposals that are not blocking commands
	wg      sync.WaitGroup // counts pending proposals, plus one for Serve

	// Only Serve uses these.
	own     *lease.Lease            // the lease of the follower's own clients
	relayed map[uint64]*lease.Lease // leases of the writes that the follower relays, by its lease ID

	waitersMu sync.Mutex
	waiters   map[uint64]*waiter          // guarded by waitersMu; by ticket number
	byUser    map[uint64]map[*waiter]bool // guarded by waitersMu; by user tag
}

// waiter is a follower's blocking command. Its fields are guarded by session.waitersMu.
type waiter struct {
	cancel   func()      // nil until Log.Wait returns
	timer    *time.Timer // nil if the command has no timeout
	outdated bool        // canceled by the leader because of a timeout or an ACL change
}

// NewLeader returns a Leader that submits proposals to log.
func NewLeader(log Log) *Leader { return &Leader{log: log, sessions: map[string]*session{}} }

// Serve receives a follower's proposals until the feed closes, ctx is done or the term ends. It
// closes the feed.
func (l *Leader) Serve(ctx context.Context, feed Feed) {
	defer feed.Close()
	code, body, err := feed.Receive()
	r := wire.NewCursor(body)
	term := r.Uvarint()
	if err != nil || r.Err() != nil || code != codeHello {
		return
	}
	sess := &session{Leader: l, feed: feed, term: term, waiters: map[uint64]*waiter{}, byUser: map[uint64]map[*waiter]bool{}}
	sess.own, sess.relayed = lease.New(), map[uint64]*lease.Lease{}
	sess.wg.Add(1)
	defer sess.wg.Done()
	l.replace(sess)
	ctx, cancel := l.log.Lead(ctx, term)
	defer cancel()
	context.AfterFunc(ctx, feed.Close)
	fence, err := l.log.Fence(ctx, term)
	if err != nil || feed.Send(codeFence, uvarints(fence, acceptsTags, uint64(lease.Now()))) != nil {
		return
	}
	for err == nil {
		if code, body, err = feed.Receive(); err == nil {
			err = sess.handle(code, body)
		}
	}
	feed.Close()
	sess.own.Seal()
	sess.sealExcept(nil)
	sess.cancelAll()
	sess.partial = nil // the session is retained until the follower reconnects
}

// replace makes the given session the follower's only session. It waits until all proposals from
// the follower's earlier feeds have left the queue, so that any entry logged afterwards can serve
// as a fence.
func (l *Leader) replace(sess *session) {
	l.mu.Lock()
	old := l.sessions[sess.feed.ID()]
	l.sessions[sess.feed.ID()] = sess
	l.mu.Unlock()
	if old != nil {
		old.feed.Close()
		old.wg.Wait()
	}
}

// busy returns the sessions that have pending proposals.
func (l *Leader) busy() (all []*session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, sess := range l.sessions {
		if sess.pending.Load() > 0 {
			all = append(all, sess)
		}
	}
	return all
}

// Committed notifies followers that an entry containing forwarded proposals is committed. Raft
// would notify them only with the next entry or after CommitTimeout.
func (l *Leader) Committed(term, index uint64) {
	for _, sess := range l.busy() {
		if sess.term == term { // a follower in an earlier term may have a different entry at index
			sess.send(codeCommitted, index, uint64(sess.queued.Load()))
		}
	}
}

// progressInterval is how often a follower hears that its proposals are still queued.
const progressInterval = time.Second

// Progress is like Committed for an entry without forwarded proposals. It keeps the followers from timing out the
// proposals that wait in a long queue. Calls must be serialized.
func (l *Leader) Progress(term, index uint64) {
	now := time.Now()
	if now.Sub(l.reportedAt) < progressInterval {
		return
	}
	l.reportedAt = now
	for _, sess := range l.busy() {
		if queued := sess.queued.Load(); queued > 0 && sess.term == term {
			sess.send(codeCommitted, index, uint64(queued))
		}
	}
}

// Drop closes the feeds of the followers for which gone returns true, which cancels their blocking
// commands and frees partly received proposals. A follower that resumes opens a new feed and learns
// from the fence what to resend.
func (l *Leader) Drop(gone func(id string) bool) {
	l.mu.Lock()
	feeds := maps.Clone(l.sessions)
	l.mu.Unlock()
	for id, sess := range feeds {
		if gone(id) {
			sess.feed.Close()
		}
	}
}

// send sends a message. If that fails it closes the feed, so that the follower does not wait
// forever.
func (sess *session) send(code uint8, ns ...uint64) {
	if sess.feed.Send(code, uvarints(ns...)) != nil {
		sess.feed.Close()
	}
}

// handle processes one message from the follower.
func (sess *session) handle(code uint8, body []byte) error {
	r := wire.NewCursor(body)
	switch code {
	case codeLeased:
		return sess.handleLeased(body)
	case codeRenew:
		return sess.handleRenew(body)
	case codeCancel:
		for r.Len() > 0 {
			sess.cancelWait(r.Uvarint())
		}
	case codeUsed:
		for r.Len() > 0 {
			if db, key := r.Uvarint(), r.Bytes(); r.Err() == nil {
				sess.log.Used(int(db), key)
			}
		}
	default:
		return sess.handleProposals(code, nil, body)
	}
	if r.Err() != nil {
		return errMalformed
	}
	return nil
}

// handleProposals processes a message with proposals. leases is nil unless the message came in codeLeased.
func (sess *session) handleProposals(code uint8, leases []*lease.Lease, body []byte) error {
	switch code {
	case codeGroups, codeWait:
		return sess.handleGroups(code, leases, nil, body)
	case codeTagged:
		r := wire.NewCursor(body)
		inner, tags := r.Uvarint(), r.Bytes()
		return sess.handleGroups(uint8(inner), leases, tags, r.Rest())
	case codeChunk:
		ps, err := readChunk(body, &sess.partial)
		if err != nil {
			return err
		}
		if sess.send(codeMore, 0); ps == nil {
			return nil
		}
		groups := [][]api.Proposal{ps}
		if err = setLeases(groups, leases); err == nil {
			sess.submit(groups)
		}
		return err
	}
	return errMalformed
}

// handleGroups processes codeGroups or codeWait. tags is empty unless the message came in codeTagged.
func (sess *session) handleGroups(code uint8, leases []*lease.Lease, tags, body []byte) error {
	groups, err := readGroups(bytes.Clone(body))
	if err == nil {
		err = setLeases(groups, leases)
	}
	if err != nil {
		return err
	}
	for i := range min(len(groups), len(tags)/8) {
		groups[i][0].UserTag = binary.LittleEndian.Uint64(tags[8*i:])
	}
	switch {
	case code == codeGroups:
		sess.submit(groups)
		return nil
	case code == codeWait && len(groups) == 1 && len(groups[0]) == 1 && len(groups[0][0].Commands) == 1 && len(groups[0][0].Commands[0].Args) > 0:
		return sess.wait(groups[0][0])
	}
	return errMalformed
}

// submit passes groups to the log, refusing any that were authorized under an outdated ACL
// revision.
func (sess *session) submit(groups [][]api.Proposal) {
	groups = slices.DeleteFunc(groups, func(ps []api.Proposal) bool {
		if sess.users.outdates(&ps[0]) {
			sess.refuse(ps[0].Ticket.Number, api.ErrOutdated)
			return true
		}
		sess.begin(len(ps))
		sess.queued.Add(int64(len(ps)))
		for i := range ps {
			number := ps[i].Ticket.Number
			ps[i].Done = func(_ []byte, err error) {
				sess.queued.Add(-1)
				sess.done(number, err)
			}
		}
		return false
	})
	sess.log.Submit(groups)
}

func (sess *session) begin(proposals int) {
	sess.pending.Add(int64(proposals))
	sess.wg.Add(proposals)
}

// done completes a proposal. Only errors are reported; the follower sees successes in the log.
func (sess *session) done(number uint64, err error) {
	if err != nil {
		sess.refuse(number, err)
	}
	sess.pending.Add(-1)
	sess.wg.Done()
}

func (sess *session) refuse(number uint64, err error) {
	if reason := slices.IndexFunc(refusals, func(known error) bool { return errors.Is(err, known) }); reason >= 0 {
		sess.send(codeRefused, number, uint64(reason))
	} else {
		sess.feed.Close()
	}
}

// wait submits a blocking command.
func (sess *session) wait(p api.Proposal) error {
	number, tag, w := p.Ticket.Number, p.UserTag, new(waiter)
	if sess.find(number) != nil { // a duplicate ticket would make the first command impossible to cancel
		return errMalformed
	}
	p.Waits = true // makes the leader generate a reply, even if the command is logged without blocking
	p.Done = func(reply []byte, err error) {
		sess.waitersMu.Lock()
		delete(sess.waiters, number)
		if delete(sess.byUser[tag], w); len(sess.byUser[tag]) == 0 {
			delete(sess.byUser, tag)
		}
		outdated := w.outdated
		if w.timer != nil {
			w.timer.Stop()
		}
		sess.waitersMu.Unlock()
		switch {
		case err != nil || len(reply) > 0:
		case outdated:
			err = api.ErrOutdated
		default:
			sess.send(codeCanceled, number)
		}
		sess.done(number, err)
	}
	sess.begin(1)
	sess.waitersMu.Lock()
	if sess.byUser[tag] == nil {
		sess.byUser[tag] = map[*waiter]bool{}
	}
	sess.waiters[number], sess.byUser[tag][w] = w, true
	sess.waitersMu.Unlock()
	if sess.users.outdates(&p) {
		p.Done(nil, api.ErrOutdated)
		return nil
	}
	timeout := sess.log.Timeout(p.Commands[0].Args)
	cancel := sess.log.Wait(p)
	sess.waitersMu.Lock()
	w.cancel = cancel
	if timeout > 0 && sess.waiters[number] == w {
		w.timer = time.AfterFunc(timeout, func() { sess.expire(w) })
	}
	outdated := w.outdated
	sess.waitersMu.Unlock()
	if outdated {
		cancel()
	}
	return nil
}

// expire cancels a blocking command at its timeout, in case the follower is hung. The follower gets
// ErrOutdated, because it expects codeCanceled only after its own codeCancel. It then replies to
// the client, or waits again if its own clock shows time left.
func (sess *session) expire(w *waiter) {
	sess.waitersMu.Lock()
	w.outdated = true
	cancel := w.cancel
	sess.waitersMu.Unlock()
	cancel()
}

func (sess *session) find(number uint64) *waiter {
	sess.waitersMu.Lock()
	defer sess.waitersMu.Unlock()
	return sess.waiters[number]
}

// cancelWait cancels a blocking command. It runs on the same goroutine as wait, so w.cancel is set.
func (sess *session) cancelWait(number uint64) {
	if w := sess.find(number); w != nil {
		w.cancel()
	}
}

// cancelAll cancels all of the session's blocking commands.
func (sess *session) cancelAll() {
	var all []func()
	sess.waitersMu.Lock()
	for _, w := range sess.waiters {
		if w.cancel != nil {
			all = append(all, w.cancel)
		}
	}
	sess.waitersMu.Unlock()
	for _, cancel := range all {
		cancel()
	}
}
