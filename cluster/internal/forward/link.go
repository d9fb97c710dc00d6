package forward

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/faults"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/fsm/chunk"
)

// link is a follower's end of a feed to the leader of a term.
type link struct {
	*Follower
	feed Feed
	term uint64
	end  context.CancelFunc

	large  *group        // guarded by mu; the group whose pieces are being sent
	cutter *chunk.Cutter // guarded by mu; of that group
	asked  bool          // guarded by mu; the leader has not asked for the next piece yet
	body   []byte        // memory for the next message; only send uses it
}

// pieceSize is how much of a large proposal is sent at a time. Others wait for no more than that.
const pieceSize = 256 << 10

// Follow sends proposals to the leader of a term, until the feed or ctx ends. It closes the feed.
// Before it sends any, it finds out what became of those that were sent earlier. One goroutine at a
// time may call it.
func (f *Follower) Follow(ctx context.Context, feed Feed, term uint64) error {
	ctx, cancel := context.WithCancel(ctx)
	var reading sync.WaitGroup
	defer reading.Wait()
	defer cancel()
	context.AfterFunc(ctx, feed.Close)
	l := &link{Follower: f, feed: feed, term: term, end: cancel}
	fence, err := l.greet()
	if err != nil {
		return err
	}
	reading.Go(func() {
		defer cancel()
		l.receive(ctx)
	})
	f.o.Committed(ctx, term, fence)
	if err := f.o.Await(ctx, fence); err != nil {
		return err
	}
	f.Settle()
	if faults.On(faults.NoFence) {
		defer f.Settle()
	}
	f.setLink(l)
	defer f.setLink(nil)
	for l.send() == nil {
		select {
		case <-f.wake:
			f.crowd.Await(ctx, time.Millisecond)
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}

func (f *Follower) setLink(l *link) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.link, f.lost = l, time.Now()
}

// greet returns the leader's fence.
func (l *link) greet() (fence uint64, err error) {
	if err := l.feed.Send(codeHello, numbers(l.term)); err != nil {
		return 0, err
	}
	code, body, err := l.feed.Receive()
	if err != nil {
		return 0, err
	}
	r := reading{rest: body}
	if fence = r.number(); r.broken || code != codeFence {
		return 0, errMalformed
	}
	return fence, nil
}

// send sends all that can be sent now. Uses of keys come first, so that a key that is written is
// not evicted as one that nobody uses.
func (l *link) send() error {
	l.mu.Lock()
	used, recalls := l.used, l.recalls
	l.used, l.recalls = nil, nil
	l.mu.Unlock()
	if len(used) > 0 {
		if err := l.feed.Send(codeUsed, used); err != nil {
			return err
		}
	}
	if len(recalls) > 0 {
		if err := l.feed.Send(codeRecall, recalls); err != nil {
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

// next makes the next message with proposals in l.body and returns its code, or 0 if there is
// none. It reads their arguments under the lock: once they have an outcome, those may change.
func (l *link) next() (code uint8) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var groups []*group
	size, looked, kept := 0, 0, 0
	for _, g := range l.queue {
		if len(groups) > 0 && (g.waits || groups[0].waits || size > batch.Whole) {
			break
		}
		switch looked++; {
		case len(g.ps) == 0:
		case g.large():
			l.queue[kept] = g
			kept++
		default:
			groups, size = append(groups, g), size+g.size
		}
	}
	copy(l.queue[looked-kept:], l.queue[:kept])
	clear(l.queue[:looked-kept])
	l.queue = l.queue[looked-kept:]
	if len(groups) == 0 {
		return l.nextPieceLocked()
	}
	now := time.Now()
	for _, g := range groups {
		l.leaveLocked(g, now)
	}
	if l.body = appendGroups(l.body[:0], groups, uint16(l.o.Version())); groups[0].waits {
		return codeWait // alone, because the leader keeps the message for as long as it waits
	}
	return codeGroups
}

// leaveLocked counts a group as sent.
func (l *link) leaveLocked(g *group, now time.Time) {
	g.sent, g.since = true, now
	for i := range g.ps {
		g.ps[i].Ticket.Term = l.term
		l.sent[g.ps[i].Ticket.Number] = g
	}
	l.out.Store(int64(len(l.sent)))
}

// nextPieceLocked is next for a queue that has only large groups. The first one stays there until
// its last piece is made.
func (l *link) nextPieceLocked() (code uint8) {
	if len(l.queue) == 0 {
		l.large, l.cutter = nil, nil
	}
	if len(l.queue) == 0 || l.asked {
		return 0
	}
	g := l.queue[0]
	if l.large != g {
		g.ps[0].Ticket.Term = l.term
		l.large, l.cutter = g, chunk.Cut(&g.ps[0].Proposal, 0, uint16(l.o.Version()))
	}
	piece := l.cutter.Next(pieceSize)
	l.cutter.Advance()
	l.body = append(appendHead(l.body[:0], g.ps), numbers(uint64(piece.Size), uint64(piece.At))...)
	l.body, l.asked = append(l.body, piece.Data...), true
	if piece.Last() {
		l.queue, l.large, l.cutter = slices.Delete(l.queue, 0, 1), nil, nil
		l.leaveLocked(g, time.Now())
	}
	return codePiece
}

// receive heeds the leader's messages until the feed ends.
func (l *link) receive(ctx context.Context) {
	for {
		code, body, err := l.feed.Receive()
		if err != nil {
			return
		}
		r := reading{rest: body}
		switch n := r.number(); {
		case r.broken:
			return
		case code == codeCommitted:
			l.o.Committed(ctx, l.term, n)
		case code == codeRecalled:
			l.refused(n, nil)
		case code == codeRefused:
			why := r.number()
			if r.broken || why >= uint64(len(refusals)) {
				return
			}
			l.refused(n, refusals[why])
		case code == codeMore:
			l.mu.Lock()
			l.asked = false
			l.mu.Unlock()
			l.signal()
		default:
			return
		}
	}
}

// refused ends a proposal that the leader has not done, and those behind it in its group.
func (l *link) refused(number uint64, err error) {
	var ended outcomes
	l.mu.Lock()
	g, i := l.findLocked(number)
	for ; g != nil && g.applying; g, i = l.findLocked(number) { // the Machine has the client's commands
		l.free.Wait()
	}
	if g != nil {
		ended = l.endLocked(ended, g, i, err)
	}
	l.mu.Unlock()
	ended.tell()
}
