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

// desk is a Log that leads in every term, and keeps what it gets.
type desk struct {
	got     chan api.Proposal
	timeout time.Duration // of all blocking commands
}

func (d desk) Submit(groups [][]api.Proposal) {
	for _, p := range slices.Concat(groups...) {
		d.got <- p
	}
}

func (d desk) Wait(p api.Proposal) (takeBack func()) {
	d.got <- p
	return sync.OnceFunc(func() { p.Done(nil, nil) })
}

func (desk) Lead(ctx context.Context, _ uint64) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}

func (desk) Fence(context.Context, uint64) (uint64, error) { return 1, nil }

func (desk) Used(int, []byte) {}

func (d desk) Timeout([][]byte) time.Duration { return d.timeout }

func newDesk() (*Leader, desk) {
	d := desk{got: make(chan api.Proposal, 16)}
	return NewLeader(d), d
}

// greet opens a feed to l in term 1. The test plays the follower.
func greet(t *testing.T, l *Leader) (follower *pipe, ended <-chan struct{}) {
	follower, there := newPipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		l.Serve(context.Background(), there)
	}()
	t.Cleanup(func() { follower.Close(); <-done })
	_ = follower.Send(codeHello, numbers(1))
	return follower, done
}

// ticketed is a message with one proposal, which users of a revision have permitted.
func ticketed(number, users uint64) []byte {
	p, _ := proposal(1)
	p.Ticket, p.Users = entry.Ticket{Term: 1, Number: number}, users
	return appendGroups(nil, []*group{{ps: []api.Proposal{p}}}, feature.Newest)
}

// cut returns the messages with the pieces of a proposal.
func cut(size, most int) (bodies [][]byte) {
	p, _ := proposal(size)
	p.Ticket = entry.Ticket{Term: 1, Number: 1}
	for c := chunk.Cut(&p.Proposal, 0, feature.Newest); ; c.Advance() {
		piece := c.Next(most)
		bodies = append(bodies, slices.Concat(appendHead(nil, []api.Proposal{p}), numbers(uint64(piece.Size), uint64(piece.At)), piece.Data))
		if piece.Last() {
			return bodies
		}
	}
}

func TestFenceWaitsForEarlierFeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, d := newDesk()
		first, _ := greet(t, l)
		first.expect(t, codeFence)
		_ = first.Send(codeGroups, ticketed(7, 0))
		p := <-d.got
		second, _ := greet(t, l)
		synctest.Wait()
		third, _ := greet(t, l)
		if synctest.Wait(); len(second.in)+len(third.in) > 0 || !first.other.isClosed() {
			t.Error("there is a fence while the first feed has something in the queue")
		}
		p.Done(nil, nil)
		third.expect(t, codeFence)
	})
}

func TestUsersChange(t *testing.T) {
	l, d := newDesk()
	follower, _ := greet(t, l)
	follower.expect(t, codeFence)
	outdated := func(number uint64) {
		t.Helper()
		want := numbers(number, uint64(slices.Index(refusals, api.ErrOutdated)))
		if got := follower.expect(t, codeRefused); !bytes.Equal(got, want) {
			t.Errorf("the refusal is %v, want %v", got, want)
		}
	}
	_ = follower.Send(codeWait, ticketed(1, 0))
	<-d.got
	l.Users(5)
	outdated(1)
	_ = follower.Send(codeWait, ticketed(2, 4))
	outdated(2)
	_ = follower.Send(codeGroups, ticketed(3, 4))
	outdated(3)
	_ = follower.Send(codeGroups, ticketed(4, 5))
	if p := await(t, "a proposal", d.got); p.Ticket.Number != 4 {
		t.Errorf("%d has got into the log", p.Ticket.Number)
	}
}

func TestWaiterEndsAtItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := desk{got: make(chan api.Proposal, 1), timeout: 2 * time.Second}
		follower, _ := greet(t, NewLeader(d))
		follower.expect(t, codeFence)
		began := time.Now()
		_ = follower.Send(codeWait, ticketed(7, 0))
		want := numbers(7, uint64(slices.Index(refusals, api.ErrOutdated)))
		if got := follower.expect(t, codeRefused); !bytes.Equal(got, want) || time.Since(began) != d.timeout {
			t.Errorf("refusal %v after %s, want %v after %s", got, time.Since(began), want, d.timeout)
		}
	})
}

// A follower takes an index for one of the term of its feed. Entries that it has from that term may
// have been replaced in a later one.
func TestCommittedIsForOneTerm(t *testing.T) {
	l, d := newDesk()
	follower, _ := greet(t, l)
	follower.expect(t, codeFence)
	_ = follower.Send(codeGroups, ticketed(1, 0))
	<-d.got
	l.Committed(3, 9)
	l.Committed(1, 8)
	if got := follower.expect(t, codeCommitted); !bytes.Equal(got, numbers(8)) {
		t.Errorf("told %v", got)
	}
}

// The leader makes a reply only for what has Waits. Without one, a blocking command that was logged
// like any other would seem to be taken back.
func TestWaiterIsMarked(t *testing.T) {
	l, d := newDesk()
	follower, _ := greet(t, l)
	_ = follower.Send(codeWait, ticketed(1, 0))
	if p := await(t, "the command", d.got); !p.Waits {
		t.Error("it has no Waits")
	}
}

func TestPiecesGoWithTheirFeed(t *testing.T) {
	l, _ := newDesk()
	follower, ended := greet(t, l)
	follower.expect(t, codeFence)
	_ = follower.Send(codePiece, cut(1000, 100)[0])
	follower.expect(t, codeMore)
	follower.Close()
	await(t, "the end", ended)
	if n := cap(l.feeds[follower.ID()].whole); n > 0 {
		t.Errorf("the leader keeps %d bytes", n)
	}
}

// tape is a feed that has these messages, and then ends.
type tape []message

func (*tape) ID() string               { return "follower" }
func (*tape) Close()                   {}
func (*tape) Send(uint8, []byte) error { return nil }

func (f *tape) Receive() (uint8, []byte, error) {
	if len(*f) == 0 {
		return 0, nil, io.EOF
	}
	m := (*f)[0]
	*f = (*f)[1:]
	return m.code, m.body, nil
}

// judge is a Log that checks what it gets, and answers it.
type judge struct {
	desk
	t *testing.T
}

func (j judge) Submit(groups [][]api.Proposal) {
	for _, p := range slices.Concat(groups...) {
		j.check(p)
		p.Done(nil, nil)
	}
}

func (j judge) Wait(p api.Proposal) (takeBack func()) {
	if j.check(p); len(p.Commands) != 1 || len(p.Commands[0].Args) == 0 {
		j.t.Errorf("this waits: %+v", p)
	}
	return sync.OnceFunc(func() { p.Done(nil, nil) })
}

func (j judge) check(p api.Proposal) {
	b, err := entry.Decode(entry.Append(nil, &entry.Batch{Version: feature.Newest, Proposals: []entry.Proposal{p.Proposal}}))
	if err != nil || len(b.Proposals) != 1 || b.Proposals[0].System || b.Proposals[0].Ticket.Term == 0 {
		j.t.Errorf("this gets into the log: %+v, %v", p, err)
	}
}

// FuzzServe: whatever a feed brings, the log gets only proposals of clients, with tickets, and nothing
// is left when the feed has ended.
func FuzzServe(f *testing.F) {
	halves := cut(40, 50)
	system := []api.Proposal{{Proposal: entry.Proposal{System: true, Ticket: entry.Ticket{Term: 1}}}}
	plain, _ := proposal(1)
	f.Add(codePiece, halves[0], codePiece, halves[1])
	f.Add(codePiece, halves[1], codePiece, halves[0])
	f.Add(codeWait, ticketed(1, 0), codeRecall, numbers(1, 2))
	f.Add(codeWait, ticketed(1, 0), codeWait, ticketed(1, 0))
	f.Add(codeGroups, ticketed(1, 0), codeUsed, appendUse(nil, 1, []byte("k")))
	f.Add(codeGroups, appendGroups(nil, []*group{{ps: system}}, feature.Newest), codeHello, []byte{})
	f.Add(codeGroups, appendGroups(nil, []*group{{ps: []api.Proposal{plain}}}, feature.Newest), codeFence, []byte{})
	f.Fuzz(func(t *testing.T, code1 uint8, body1 []byte, code2 uint8, body2 []byte) {
		l := NewLeader(judge{t: t})
		l.Serve(context.Background(), &tape{{codeHello, numbers(1)}, {code1, body1}, {code2, body2}})
		if len(l.busy()) > 0 {
			t.Error("proposals are left without an outcome")
		}
	})
}
