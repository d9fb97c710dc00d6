package forward

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// Log is the leader's way into the log.
type Log interface {
	// Submit takes groups of proposals, each as cluster.Node.Submit takes one.
	Submit(groups [][]api.Proposal)
	// Wait is cluster.Node.Wait.
	Wait(p api.Proposal) (takeBack func())
	// Timeout returns how long a blocking command may wait; 0 means forever.
	Timeout(args [][]byte) time.Duration
	// Lead waits while this node gets ready to lead a term. The context ends when it does not, or
	// no longer does.
	Lead(ctx context.Context, term uint64) (context.Context, context.CancelFunc)
	// Fence logs an entry in that term, and returns an index that is not before it.
	Fence(ctx context.Context, term uint64) (index uint64, err error)
	// Used is told that a follower's client has used a key.
	Used(db int, key []byte)
}

// Leader takes the proposals of followers. Any goroutine may call its methods.
type Leader struct {
	log   Log
	users atomic.Uint64 // the revision of the users that are applied here

	mu    sync.Mutex
	feeds map[string]*intake // guarded by mu; the newest of each follower
}

// intake is the leader's end of a feed.
type intake struct {
	*Leader
	feed  Feed
	term  uint64
	whole []byte         // what has come of a large proposal
	open  atomic.Int64   // proposals without an outcome
	work  sync.WaitGroup // those, and Serve

	waiting sync.Mutex
	waiters map[uint64]*waiter // guarded by waiting; by the numbers of their tickets
}

// waiter is a follower's blocking command.
type waiter struct {
	// intake.waiting guards all fields.

	takeBack func()      // nil until the Log has the command
	timer    *time.Timer // nil if the command has no timeout
	outdated bool        // the leader took it back, because it timed out or the users have changed
}

// NewLeader returns a Leader without followers.
func NewLeader(log Log) *Leader { return &Leader{log: log, feeds: map[string]*intake{}} }

// Serve takes a follower's proposals until the feed, ctx or the term ends. It closes the feed.
func (l *Leader) Serve(ctx context.Context, feed Feed) {
	defer feed.Close()
	code, body, err := feed.Receive()
	r := reading{rest: body}
	term := r.number()
	if err != nil || r.broken || code != codeHello {
		return
	}
	in := &intake{Leader: l, feed: feed, term: term, waiters: map[uint64]*waiter{}}
	in.work.Add(1)
	defer in.work.Done()
	l.replace(in)
	ctx, cancel := l.log.Lead(ctx, term)
	defer cancel()
	context.AfterFunc(ctx, feed.Close)
	fence, err := l.log.Fence(ctx, term)
	if err != nil || feed.Send(codeFence, numbers(fence)) != nil {
		return
	}
	for err == nil {
		if code, body, err = feed.Receive(); err == nil {
			err = in.heed(code, body)
		}
	}
	feed.Close()
	in.recallAll(false)
	in.whole = nil // the intake stays until its follower's next feed
}

// replace makes a feed its follower's only one. It returns when all that came over earlier ones has
// left the queue: then a later entry is a fence.
func (l *Leader) replace(in *intake) {
	l.mu.Lock()
	old := l.feeds[in.feed.ID()]
	l.feeds[in.feed.ID()] = in
	l.mu.Unlock()
	if old != nil {
		old.feed.Close()
		old.work.Wait()
	}
}

// busy returns the feeds whose proposals wait.
func (l *Leader) busy() (all []*intake) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, in := range l.feeds {
		if in.open.Load() > 0 {
			all = append(all, in)
		}
	}
	return all
}

// Committed tells the followers of an entry of a term that has tickets. Raft would tell them only
// with the next one, or after some milliseconds.
func (l *Leader) Committed(term, index uint64) {
	for _, in := range l.busy() {
		if in.term == term { // a follower of an earlier term may have another entry there
			in.send(codeCommitted, index)
		}
	}
}

// Users says that the users have a new revision. A follower's blocking commands were permitted by
// older ones. They take nothing from now on, and it has to judge them again.
func (l *Leader) Users(revision uint64) {
	l.users.Store(revision)
	for _, in := range l.busy() {
		in.recallAll(true)
	}
}

// Drop closes the feeds of the followers for which gone returns true. Their blocking commands take
// nothing from then on, and their partial proposals are freed. A follower that resumes opens a new
// feed, and learns from the fence what to send again.
func (l *Leader) Drop(gone func(id string) bool) {
	l.mu.Lock()
	feeds := maps.Clone(l.feeds)
	l.mu.Unlock()
	for id, in := range feeds {
		if gone(id) {
			in.feed.Close()
		}
	}
}

// send closes the feed if a message is lost: the follower must not wait for it.
func (in *intake) send(code uint8, ns ...uint64) {
	if in.feed.Send(code, numbers(ns...)) != nil {
		in.feed.Close()
	}
}

// heed does what a message asks for.
func (in *intake) heed(code uint8, body []byte) error {
	r := reading{rest: body}
	switch code {
	case codeGroups, codeWait:
		groups, err := readGroups(bytes.Clone(body))
		switch {
		case err != nil:
			return err
		case code == codeGroups:
			in.submit(groups)
		case len(groups) == 1 && len(groups[0]) == 1 && len(groups[0][0].Commands) == 1 && len(groups[0][0].Commands[0].Args) > 0:
			return in.wait(groups[0][0])
		default:
			return errMalformed
		}
	case codePiece:
		ps, err := readPiece(body, &in.whole)
		if err != nil {
			return err
		}
		if in.send(codeMore, 0); ps != nil {
			in.submit([][]api.Proposal{ps})
		}
	case codeRecall:
		for len(r.rest) > 0 {
			in.recall(r.number())
		}
	case codeUsed:
		for len(r.rest) > 0 {
			if db, key := r.number(), r.bytes(); !r.broken {
				in.log.Used(int(db), key)
			}
		}
	default:
		return errMalformed
	}
	if r.broken {
		return errMalformed
	}
	return nil
}

// submit hands groups to the log, unless the follower has permitted them by users that have changed
// since.
func (in *intake) submit(groups [][]api.Proposal) {
	users := in.users.Load()
	groups = slices.DeleteFunc(groups, func(ps []api.Proposal) bool {
		if ps[0].Users < users {
			in.refuse(ps[0].Ticket.Number, api.ErrOutdated)
			return true
		}
		in.begin(len(ps))
		for i := range ps {
			number := ps[i].Ticket.Number
			ps[i].Done = func(_ []byte, err error) { in.done(number, err) }
		}
		return false
	})
	in.log.Submit(groups)
}

func (in *intake) begin(proposals int) {
	in.open.Add(int64(proposals))
	in.work.Add(proposals)
}

// done is the end of a proposal. If it was logged, the follower sees that for itself.
func (in *intake) done(number uint64, err error) {
	if err != nil {
		in.refuse(number, err)
	}
	in.open.Add(-1)
	in.work.Done()
}

func (in *intake) refuse(number uint64, err error) {
	if why := slices.IndexFunc(refusals, func(known error) bool { return errors.Is(err, known) }); why >= 0 {
		in.send(codeRefused, number, uint64(why))
	} else {
		in.feed.Close()
	}
}

// wait hands a blocking command to the log.
func (in *intake) wait(p api.Proposal) error {
	number, w := p.Ticket.Number, new(waiter)
	if in.find(number) != nil { // nobody could take the first one back
		return errMalformed
	}
	p.Waits = true // so it has a reply here, even if it is logged like any other command
	p.Done = func(reply []byte, err error) {
		in.waiting.Lock()
		delete(in.waiters, number)
		outdated := w.outdated
		if w.timer != nil {
			w.timer.Stop()
		}
		in.waiting.Unlock()
		switch {
		case err != nil || len(reply) > 0:
		case outdated:
			err = api.ErrOutdated
		default:
			in.send(codeRecalled, number)
		}
		in.done(number, err)
	}
	in.begin(1)
	in.waiting.Lock()
	in.waiters[number] = w
	in.waiting.Unlock()
	if p.Users < in.users.Load() {
		p.Done(nil, api.ErrOutdated)
		return nil
	}
	timeout := in.log.Timeout(p.Commands[0].Args)
	takeBack := in.log.Wait(p)
	in.waiting.Lock()
	w.takeBack = takeBack
	if timeout > 0 && in.waiters[number] == w {
		w.timer = time.AfterFunc(timeout, func() { in.expire(w) })
	}
	outdated := w.outdated
	in.waiting.Unlock()
	if outdated {
		takeBack()
	}
	return nil
}

// expire takes a blocking command back at its timeout, in case its follower hangs and cannot. The
// follower gets ErrOutdated rather than codeRecalled, which it expects only after its own recall.
// Its session then answers the client, or waits again if its own clock leaves time.
func (in *intake) expire(w *waiter) {
	in.waiting.Lock()
	w.outdated = true
	takeBack := w.takeBack
	in.waiting.Unlock()
	takeBack()
}

func (in *intake) find(number uint64) *waiter {
	in.waiting.Lock()
	defer in.waiting.Unlock()
	return in.waiters[number]
}

// recall takes a blocking command back. Only Serve calls it, as it does wait.
func (in *intake) recall(number uint64) {
	if w := in.find(number); w != nil {
		w.takeBack()
	}
}

// recallAll takes all blocking commands back.
func (in *intake) recallAll(outdated bool) {
	var all []func()
	in.waiting.Lock()
	for _, w := range in.waiters {
		if w.outdated = w.outdated || outdated; w.takeBack != nil {
			all = append(all, w.takeBack)
		}
	}
	in.waiting.Unlock()
	for _, takeBack := range all {
		takeBack()
	}
}
