package forward

import (
	"bytes"
	"context"
	"io"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
)

// fakeLog is a Log that leads in every term and records its input.
type fakeLog struct {
	got     chan api.Proposal
	timeout time.Duration // for all blocking commands
}

func (d fakeLog) Submit(groups [][]api.Proposal) {
	for _, p := range slices.Concat(groups...) {
		d.got <- p
	}
}

func (d fakeLog) Wait(p api.Proposal) (cancel func()) {
	d.got <- p
	return sync.OnceFunc(func() { p.Done(nil, nil) })
}

func (fakeLog) Lead(ctx context.Context, _ uint64) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}

func (fakeLog) Fence(context.Context, uint64) (uint64, error) { return 1, nil }

func (fakeLog) Used(int, []byte) {}

func (d fakeLog) Timeout([][]byte) time.Duration { return d.timeout }

func newTestLeader() (*Leader, fakeLog) {
	d := fakeLog{got: make(chan api.Proposal, 16)}
	return NewLeader(d), d
}

// openFeed opens a feed to l in term 1. The test plays the follower.
func openFeed(t *testing.T, l *Leader) (follower *pipe, failed <-chan struct{}) {
	follower, there := newPipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.Serve(context.Background(), there)
	}()
	t.Cleanup(func() { follower.Close(); <-done })
	_ = follower.Send(codeHello, uvarints(1))
	return follower, done
}

// ticketed returns a message with one proposal, authorized under the given ACL revision.
func ticketed(number, users uint64) []byte {
	p, _ := proposal(1)
	p.Ticket, p.Users = entry.Ticket{Term: 1, Number: number}, users
	return appendGroups(nil, []*group{{ps: []api.Proposal{p}}}, feature.Newest)
}

// chunkBodies returns the codeChunk bodies for a proposal.
func chunkBodies(size, maxChunk int) (bodies [][]byte) {
	p, _ := proposal(size)
	p.Ticket = entry.Ticket{Term: 1, Number: 1}
	for c := chunk.Split(&p.Proposal, 0, feature.Newest); ; c.Advance() {
		part := c.Next(maxChunk)
		bodies = append(bodies, slices.Concat(appendHead(nil, []api.Proposal{p}), uvarints(uint64(part.Size), uint64(part.Offset)), part.Data))
		if part.Last() {
			return bodies
		}
	}
}

func TestFenceWaitsForEarlierFeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, d := newTestLeader()
		first, _ := openFeed(t, l)
		first.expect(t, codeFence)
		_ = first.Send(codeGroups, ticketed(7, 0))
		p := <-d.got
		second, _ := openFeed(t, l)
		synctest.Wait()
		third, _ := openFeed(t, l)
		if synctest.Wait(); len(second.in)+len(third.in) > 0 || !first.other.isClosed() {
			t.Error("fence sent while the first feed had queued proposals")
		}
		p.Done(nil, nil)
		third.expect(t, codeFence)
	})
}

func TestACLChange(t *testing.T) {
	l, d := newTestLeader()
	follower, _ := openFeed(t, l)
	follower.expect(t, codeFence)
	outdated := func(number uint64) {
		t.Helper()
		want := uvarints(number, uint64(slices.Index(refusals, api.ErrOutdated)))
		if got := follower.expect(t, codeRefused); !bytes.Equal(got, want) {
			t.Errorf("the refusal is %v, want %v", got, want)
		}
	}
	_ = follower.Send(codeWait, ticketed(1, 0))
	<-d.got
	l.SetACLRevision(5)
	outdated(1)
	_ = follower.Send(codeWait, ticketed(2, 4))
	outdated(2)
	_ = follower.Send(codeGroups, ticketed(3, 4))
	outdated(3)
	_ = follower.Send(codeGroups, ticketed(4, 5))
	if p := await(t, "a proposal", d.got); p.Ticket.Number != 4 {
		t.Errorf("ticket %d reached the log", p.Ticket.Number)
	}
}

func TestACLChangeSparesOtherUsers(t *testing.T) {
	l, d := newTestLeader()
	follower, _ := openFeed(t, l)
	follower.expect(t, codeFence)
	send := func(code uint8, number, tag uint64) {
		_ = follower.Send(codeTagged, append(appendTags(nil, code, []*group{{ps: []api.Proposal{{UserTag: tag}}}}), ticketed(number, 0)...))
	}
	const spared, changed = 7, 8
	send(codeWait, 1, spared)
	send(codeWait, 2, changed)
	<-d.got
	<-d.got
	l.SetACLRevision(1, changed)
	send(codeGroups, 3, changed)
	send(codeGroups, 4, spared)
	for _, want := range []byte{2, 3} {
		if got := follower.expect(t, codeRefused)[0]; got != want {
			t.Errorf("ticket %d was refused, want %d", got, want)
		}
	}
	if p := await(t, "a proposal", d.got); p.Ticket.Number != 4 {
		t.Errorf("ticket %d reached the log", p.Ticket.Number)
	}
}

func TestWaiterEndsAtItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := fakeLog{got: make(chan api.Proposal, 1), timeout: 2 * time.Second}
		follower, _ := openFeed(t, NewLeader(d))
		follower.expect(t, codeFence)
		began := time.Now()
		_ = follower.Send(codeWait, ticketed(7, 0))
		want := uvarints(7, uint64(slices.Index(refusals, api.ErrOutdated)))
		if got := follower.expect(t, codeRefused); !bytes.Equal(got, want) || time.Since(began) != d.timeout {
			t.Errorf("refusal %v after %s, want %v after %s", got, time.Since(began), want, d.timeout)
		}
	})
}

// A follower interprets a commit index in its feed's term, but a later term may have replaced those
// entries.
func TestCommittedIsForOneTerm(t *testing.T) {
	l, d := newTestLeader()
	follower, _ := openFeed(t, l)
	follower.expect(t, codeFence)
	_ = follower.Send(codeGroups, ticketed(1, 0))
	<-d.got
	l.Committed(3, 9)
	l.Committed(1, 8)
	if got := follower.expect(t, codeCommitted); !bytes.Equal(got, uvarints(8, 1)) {
		t.Errorf("got commit index %v", got)
	}
}

// The leader generates a reply only if Waits is set. Without a reply, a blocking command that was
// served immediately would look canceled.
func TestWaiterIsMarked(t *testing.T) {
	l, d := newTestLeader()
	follower, _ := openFeed(t, l)
	_ = follower.Send(codeWait, ticketed(1, 0))
	if p := await(t, "the command", d.got); !p.Waits {
		t.Error("Waits is not set")
	}
}

func TestChunksAreFreedWithFeed(t *testing.T) {
	l, _ := newTestLeader()
	follower, failed := openFeed(t, l)
	follower.expect(t, codeFence)
	_ = follower.Send(codeChunk, chunkBodies(1000, 100)[0])
	follower.expect(t, codeMore)
	follower.Close()
	await(t, "the end", failed)
	if n := cap(l.sessions[follower.ID()].partial); n > 0 {
		t.Errorf("the leader keeps %d bytes", n)
	}
}

// scriptedFeed delivers a fixed list of messages and then closes.
type scriptedFeed []message

func (*scriptedFeed) ID() string               { return "follower" }
func (*scriptedFeed) Close()                   {}
func (*scriptedFeed) Send(uint8, []byte) error { return nil }

func (f *scriptedFeed) Receive() (uint8, []byte, error) {
	if len(*f) == 0 {
		return 0, nil, io.EOF
	}
	m := (*f)[0]
	*f = (*f)[1:]
	return m.code, m.body, nil
}

// checkingLog is a Log that validates and completes its input.
type checkingLog struct {
	fakeLog
	t *testing.T
}

func (j checkingLog) Submit(groups [][]api.Proposal) {
	for _, p := range slices.Concat(groups...) {
		j.check(p)
		p.Done(nil, nil)
	}
}

func (j checkingLog) Wait(p api.Proposal) (cancel func()) {
	if j.check(p); len(p.Commands) != 1 || len(p.Commands[0].Args) == 0 {
		j.t.Errorf("invalid blocking command: %+v", p)
	}
	return sync.OnceFunc(func() { p.Done(nil, nil) })
}

func (j checkingLog) check(p api.Proposal) {
	b, err := entry.Decode(entry.Append(nil, &entry.Batch{Version: feature.Newest, Proposals: []entry.Proposal{p.Proposal}}))
	if err != nil || len(b.Proposals) != 1 || b.Proposals[0].System || b.Proposals[0].Ticket.Term == 0 {
		j.t.Errorf("invalid proposal reached the log: %+v, %v", p, err)
	}
}

// FuzzServe checks that, for any input, only ticketed client proposals reach the log and none is
// pending after the feed closes.
func FuzzServe(f *testing.F) {
	halves := chunkBodies(40, 50)
	system := []api.Proposal{{Proposal: entry.Proposal{System: true, Ticket: entry.Ticket{Term: 1}}}}
	plain, _ := proposal(1)
	f.Add(codeChunk, halves[0], codeChunk, halves[1])
	f.Add(codeChunk, halves[1], codeChunk, halves[0])
	f.Add(codeWait, ticketed(1, 0), codeCancel, uvarints(1, 2))
	f.Add(codeWait, ticketed(1, 0), codeWait, ticketed(1, 0))
	f.Add(codeGroups, ticketed(1, 0), codeUsed, appendKeyAccess(nil, 1, []byte("k")))
	f.Add(codeGroups, appendGroups(nil, []*group{{ps: system}}, feature.Newest), codeHello, []byte{})
	f.Add(codeGroups, appendGroups(nil, []*group{{ps: []api.Proposal{plain}}}, feature.Newest), codeFence, []byte{})
	f.Fuzz(func(t *testing.T, code1 uint8, body1 []byte, code2 uint8, body2 []byte) {
		l := NewLeader(checkingLog{t: t})
		l.Serve(context.Background(), &scriptedFeed{{codeHello, uvarints(1)}, {code1, body1}, {code2, body2}})
		if len(l.busy()) > 0 {
			t.Error("proposals are left without an outcome")
		}
	})
}

// A follower hears of other entries only while it has queued proposals, and at most once per progressInterval.
func TestProgressIsReportedForQueuedProposals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, d := newTestLeader()
		follower, _ := openFeed(t, l)
		follower.expect(t, codeFence)
		_ = follower.Send(codeWait, ticketed(1, 0))
		_ = follower.Send(codeGroups, ticketed(2, 0))
		<-d.got
		queued := <-d.got
		l.Progress(1, 8)
		l.Progress(1, 9)
		if got, want := follower.expect(t, codeCommitted), uvarints(8, 1); !bytes.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		queued.Done(nil, nil)
		time.Sleep(progressInterval)
		if l.Progress(1, 10); len(follower.in) > 0 {
			t.Errorf("got another message: %v", <-follower.in)
		}
	})
}
