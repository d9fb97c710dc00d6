package forward

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/cluster/lease"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/wire"
)

// link is a follower's end of a feed to the leader of one term.
type link struct {
	*Follower
	feed  Feed
	term  uint64
	close context.CancelFunc
	tags  bool // the leader accepts codeTagged

	grantor      *lease.Grantor  // guarded by mu; nil if the leader does not accept leases
	closed       bool            // guarded by mu; if set, nothing may be sent, because it would get no outcome
	large        *group          // guarded by mu; the group being sent in chunks
	splitter     *chunk.Splitter // guarded by mu; splits the large group into chunks
	awaitingMore bool            // guarded by mu; the next chunk must wait for codeMore
	body         []byte          // encoding buffer, used only by send
}

// chunkSize is how much of a large proposal is sent at a time. It bounds the delay for other
// proposals.
const chunkSize = 256 << 10

// Follow forwards proposals to the leader of term until the feed closes or ctx is done. It first
// resolves the proposals sent on earlier feeds. Follow closes the feed, and must not be called
// concurrently.
func (f *Follower) Follow(ctx context.Context, feed Feed, term uint64) error {
	ctx, cancel := context.WithCancel(ctx)
	var receiver sync.WaitGroup
	defer receiver.Wait()
	defer cancel()
	context.AfterFunc(ctx, feed.Close)
	l := &link{Follower: f, feed: feed, term: term, close: cancel}
	fence, err := l.handshake()
	if err != nil {
		return err
	}
	receiver.Go(func() {
		defer cancel()
		l.receive(ctx)
	})
	f.o.Committed(ctx, term, fence)
	if err := f.o.Await(ctx, fence); err != nil {
		return err
	}
	f.Requeue()
	if faults.On(faults.NoFence) {
		defer f.Requeue()
	}
	f.setLink(l)
	defer f.setLink(nil)
	l.run(ctx)
	return nil
}

// run sends proposals and renewals until that fails or ctx is done.
func (l *link) run(ctx context.Context) {
	interval := lease.RenewInterval
	renewal := time.NewTimer(interval)
	defer renewal.Stop()
	for l.send() == nil {
		if needed := l.renewInterval(); needed < interval {
			interval = needed
			renewal.Reset(interval)
		}
		select {
		case <-l.wake:
			l.linger.Await(ctx, time.Millisecond)
		case <-renewal.C:
			if l.renew() != nil {
				return
			}
			interval = l.renewInterval()
			renewal.Reset(interval)
		case <-ctx.Done():
			return
		}
	}
}

func (f *Follower) setLink(l *link) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.link, f.linkChanged = l, time.Now()
}

// handshake sends the term and returns the leader's fence index.
func (l *link) handshake() (fence uint64, err error) {
	if err := l.feed.Send(codeHello, uvarints(l.term)); err != nil {
		return 0, err
	}
	code, body, err := l.feed.Receive()
	if err != nil {
		return 0, err
	}
	r := wire.NewCursor(body)
	if fence = r.Uvarint(); r.Err() != nil || code != codeFence {
		return 0, errMalformed
	}
	if l.tags = r.Uvarint() == acceptsTags; r.Len() > 0 {
		l.grantor = lease.NewGrantor(lease.Time(r.Uvarint()), lease.Now())
	}
	return fence, nil
}

// send flushes everything that is ready. Key accesses go first, so that a write does not evict a
// key that was just used.
func (l *link) send() error {
	l.mu.Lock()
	used, cancels := l.keyAccesses, l.cancels
	l.keyAccesses, l.cancels = nil, nil
	l.mu.Unlock()
	if len(used) > 0 {
		if err := l.feed.Send(codeUsed, used); err != nil {
			return err
		}
	}
	if len(cancels) > 0 {
		if err := l.feed.Send(codeCancel, cancels); err != nil {
			return err
		}
	}
	for code := l.next(); code != 0; code = l.next() {
		if err := l.feed.Send(code, l.body); err != nil {
			return err
		}
	}
	return nil
}

// next encodes the next proposal message into l.body and returns its code, or 0 if there is none.
// It encodes under the lock, because a proposal's arguments may change once it has an outcome.
func (l *link) next() (code uint8) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return 0
	}
	now := time.Now()
	groups := l.takeLocked(now)
	if len(groups) == 0 {
		return l.nextChunkLocked(now)
	}
	if code = codeGroups; groups[0].blocking {
		code = codeWait // sent alone, because the leader retains the message while the command blocks
	}
	outer := code
	if l.tags {
		outer = codeTagged
	}
	if outer = l.beginLocked(outer, groups); l.tags {
		l.body = appendTags(l.body, code, groups)
	}
	l.body = appendGroups(l.body, groups, uint16(l.o.Version()))
	return outer
}

// beginLocked prepares l.body for a message with the given code and groups, and returns the code to send it with.
func (l *link) beginLocked(code uint8, groups []*group) uint8 {
	if l.body = l.body[:0]; l.grantor == nil {
		return code
	}
	l.body = l.appendLeasesLocked(l.body, code, groups)
	return codeLeased
}

// takeLocked dequeues the groups for one codeGroups or codeWait, and marks them as sent.
func (l *link) takeLocked(now time.Time) (groups []*group) {
	var full [numLanes]bool
	size, scanned, kept := 0, 0, 0
	for _, g := range l.queue {
		if len(groups) > 0 && (g.blocking || groups[0].blocking || size > batch.MaxUnchunked) {
			break
		}
		switch scanned++; {
		case len(g.ps) == 0:
			continue
		case g.large() || g.resendAt.After(now):
		case full[g.lane()] || !l.fitsLocked(g):
			full[g.lane()] = true
		default:
			l.markSentLocked(g, now)
			groups, size = append(groups, g), size+g.size
			continue
		}
		l.queue[kept] = g
		kept++
	}
	copy(l.queue[scanned-kept:], l.queue[:kept])
	clear(l.queue[:scanned-kept])
	l.queue = l.queue[scanned-kept:]
	return groups
}

func (l *link) markSentLocked(g *group, now time.Time) {
	l.setSentLocked(g, true)
	g.since = now
	for i := range g.ps {
		g.ps[i].Ticket.Term = l.term
		l.sent[g.ps[i].Ticket.Number] = g
	}
	l.numSent.Store(int64(len(l.sent)))
}

// nextChunkLocked implements next for the large groups. A group stays in the queue until its last chunk is encoded.
func (l *link) nextChunkLocked(now time.Time) (code uint8) {
	if l.large != nil && len(l.large.ps) == 0 { // the group has failed between two chunks
		l.large, l.splitter = nil, nil
	}
	if l.awaitingMore {
		return 0
	}
	g := l.large
	if g == nil {
		i := slices.IndexFunc(l.queue, func(g *group) bool { return g.large() && !g.resendAt.After(now) })
		if i < 0 || !l.fitsLocked(l.queue[i]) {
			return 0
		}
		g = l.queue[i]
		g.ps[0].Ticket.Term = l.term
		l.large, l.splitter = g, chunk.Split(&g.ps[0].Proposal, 0, uint16(l.o.Version()))
	}
	part := l.splitter.Next(chunkSize)
	l.splitter.Advance()
	code = l.beginLocked(codeChunk, []*group{g})
	l.body = append(appendHead(l.body, g.ps), uvarints(uint64(part.Size), uint64(part.Offset))...)
	l.body, l.awaitingMore = append(l.body, part.Data...), true
	if part.Last() {
		l.queue = slices.DeleteFunc(l.queue, func(other *group) bool { return other == g })
		l.large, l.splitter = nil, nil
		l.markSentLocked(g, now)
	}
	return code
}

// receive handles the leader's messages until the feed closes.
func (l *link) receive(ctx context.Context) {
	for {
		code, body, err := l.feed.Receive()
		if err != nil {
			return
		}
		r := wire.NewCursor(body)
		switch n := r.Uvarint(); {
		case r.Err() != nil:
			return
		case code == codeCommitted:
			if r.Len() > 0 && r.Uvarint() > 0 {
				l.mu.Lock()
				l.backlog.report(n, time.Now())
				l.mu.Unlock()
			}
			l.o.Committed(ctx, l.term, n)
		case code == codeCanceled:
			l.refused(n, nil)
		case code == codeRefused:
			reason := r.Uvarint()
			if r.Err() != nil || reason >= uint64(len(refusals)) {
				return
			}
			l.refused(n, l.explain(refusals[reason]))
		case code == codeMore:
			l.mu.Lock()
			l.awaitingMore = false
			l.mu.Unlock()
			l.signal()
		case code == codeStamp && l.grantor != nil:
			l.mu.Lock()
			l.grantor.Observe(lease.Time(n), lease.Now())
			l.mu.Unlock()
		case code == codeLate:
			l.mu.Lock()
			l.slowAt = time.Now()
			l.mu.Unlock()
		default:
			return
		}
	}
}

// refused fails a proposal that the leader did not execute, along with the rest of its group. If the leader only lacked
// capacity, those proposals are instead sent again, once the earlier proposals of the group have outcomes.
func (l *link) refused(number uint64, err error) {
	var failed failures
	l.mu.Lock()
	g, i := l.findLocked(number)
	for ; g != nil && g.applying; g, i = l.findLocked(number) { // the state machine is still using the commands
		l.applyDone.Wait()
	}
	switch {
	case g == nil:
	case !errors.Is(err, api.ErrOverloaded):
		failed = l.failLocked(failed, g, i, err)
	default:
		if l.forgetLocked(g.ps[i:]); i == 0 {
			failed = l.resendLaterLocked(failed, g)
		}
	}
	l.mu.Unlock()
	failed.notify()
}
