package broadcast

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// end is one end of an in-memory feed.
type end struct {
	id      string // the peer's ID
	out, in chan frame
	closed  chan struct{} // shared by both ends
	once    *sync.Once

	peer     *end
	queued   atomic.Int64 // bytes in out
	received atomic.Uint64
}

type frame struct {
	code uint8
	body []byte
}

var errClosed = errors.New("closed")

func feed(from, to string) (dialled, accepted *end) {
	there, back, closed, once := make(chan frame, 1000), make(chan frame, 1000), make(chan struct{}), new(sync.Once)
	dialled = &end{id: to, out: there, in: back, closed: closed, once: once}
	dialled.peer = &end{id: from, out: back, in: there, closed: closed, once: once, peer: dialled}
	return dialled, dialled.peer
}

func (e *end) Queued() int      { return int(e.queued.Load()) }
func (e *end) Progress() uint64 { return e.received.Load() }

func (e *end) take(f frame) (uint8, []byte, error) {
	e.peer.queued.Add(-int64(frameOverhead + len(f.body)))
	e.received.Add(1)
	return f.code, f.body, nil
}

func (e *end) ID() string { return e.id }
func (e *end) Close()     { e.once.Do(func() { close(e.closed) }) }

func (e *end) Abort() {
	for len(e.out) > 0 {
		<-e.out
	}
	e.Close()
}

func (e *end) Send(code uint8, body []byte) error {
	select {
	case <-e.closed:
		return errClosed
	default:
		e.queued.Add(int64(frameOverhead + len(body)))
		e.out <- frame{code, bytes.Clone(body)}
		return nil
	}
}

func (e *end) Receive() (uint8, []byte, error) {
	select {
	case f := <-e.in:
		return e.take(f)
	default:
	}
	select {
	case f := <-e.in:
		return e.take(f)
	case <-e.closed:
		return 0, nil, errClosed
	}
}

// node is a Hub with its subscribers.
type node struct {
	*Hub
	t  *testing.T
	id string
	// othersAlive makes every other node count as alive.
	othersAlive atomic.Bool

	mu sync.Mutex
	// got records each delivered message: channel, payload and publishing client.
	got []string // guarded by mu
}

func newNode(t *testing.T, id string) *node {
	n := &node{t: t, id: id}
	n.Hub = New(Options{Listening: always, Timeout: 20 * time.Second, Log: slog.New(slog.DiscardHandler), Deliver: func(ms []api.Message) {
		n.mu.Lock()
		defer n.mu.Unlock()
		for i := range ms {
			m := &ms[i]
			n.got = append(n.got, fmt.Sprintf("%s=%s/%d", m.Channel, m.Payload, m.Client))
			m.Receivers = len(m.Payload)
		}
	}})
	n.Alive = func(string) bool { return n.othersAlive.Load() }
	return n
}

// follow makes n join leader.
func (n *node) follow(leader *node, term uint64) (f *end, ended <-chan error) {
	ours, theirs := feed(n.id, leader.id)
	n.t.Cleanup(ours.Close)
	done := make(chan error, 1)
	go leader.Accept(theirs)
	go func() { done <- n.Follow(ours, term) }()
	return ours, done
}

func always() bool { return true }

func (n *node) publish(payload string) (int, error) {
	ms := []api.Message{{Channel: []byte("c"), Payload: []byte(payload), Client: 7}}
	err := n.Publish(context.Background(), ms)
	return ms[0].Receivers, err
}

// holds returns the number of messages waiting for a leader.
func (n *node) holds() int {
	n.Hub.mu.Lock()
	defer n.Hub.mu.Unlock()
	return len(n.held)
}

func (n *node) want(t *testing.T, want ...string) {
	t.Helper()
	for deadline := time.Now().Add(5 * time.Second); ; time.Sleep(time.Millisecond) {
		n.mu.Lock()
		got := slices.Clone(n.got)
		n.mu.Unlock()
		if slices.Equal(got, want) {
			return
		}
		if len(got) > len(want) || time.Now().After(deadline) {
			t.Fatalf("%s got %q, want %q", n.id, got, want)
		}
	}
}

func (n *node) mustPublish(t *testing.T, payload string) {
	t.Helper()
	if receivers, err := n.publish(payload); err != nil || receivers != len(payload) {
		t.Fatalf("%s, message %s: %d receivers, %v", n.id, payload, receivers, err)
	}
}

// A message reaches every node. Only the originating node knows the publisher, which gets that
// node's receiver count.
func TestAllNodesReceive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := newNode(t, "a"), newNode(t, "b"), newNode(t, "c")
		a.Lead(1, always, []string{"b", "c"})
		b.follow(a, 1)
		c.follow(a, 1)
		b.mustPublish(t, "1")
		a.mustPublish(t, "22")
		c.mustPublish(t, "333")
		b.Post(api.Message{Channel: []byte("p"), Payload: []byte("4")})
		a.want(t, "c=1/0", "c=22/7", "c=333/0", "p=4/0")
		b.want(t, "c=1/7", "c=22/0", "c=333/0", "p=4/0")
		c.want(t, "c=1/0", "c=22/0", "c=333/7", "p=4/0")
	})
}

// After a clean step-down, messages that were not sequenced go to the next leader exactly once.
func TestNothingIsLostWhenLeadersChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(t, "a"), newNode(t, "b")
		var deposed atomic.Bool
		a.Lead(1, func() bool { return !deposed.Load() }, []string{"b"})
		_, ended := b.follow(a, 1)
		b.mustPublish(t, "1")
		deposed.Store(true) // the Hub has not been notified yet
		var work sync.WaitGroup
		work.Go(func() { b.mustPublish(t, "2") })
		work.Go(func() { a.mustPublish(t, "33") })
		for a.holds() < 2 {
			time.Sleep(time.Millisecond)
		}
		a.StepDown()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		b.Lead(2, always, []string{"a"})
		a.follow(b, 2)
		work.Wait()
		a.want(t, "c=1/0", "c=2/0", "c=33/7")
		b.want(t, "c=1/7", "c=2/7", "c=33/0")
	})
}

// Leave waits for followers to read everything, but not forever.
func TestLeaveWaitsForFollowers(t *testing.T) {
	for _, closes := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			a := newNode(t, "a")
			a.Lead(1, always, nil)
			ours, theirs := feed("b", "a")
			defer ours.Close()
			go a.Accept(theirs)
			_ = ours.Send(codeJoin, []byte{1, 0, 0, 0, 0, 0, 0, 0, 1})
			synctest.Wait()
			began, want := time.Now(), joinTimeout
			if closes {
				want /= 3
				time.AfterFunc(want, ours.Close)
			}
			if a.Leave(); time.Since(began) != want {
				t.Errorf("it left after %s, want %s", time.Since(began), want)
			}
			for _, want := range []uint8{codeWelcome, codeEnd} {
				if code, _, err := ours.Receive(); code != want {
					t.Errorf("got code %d and %v, want %d", code, err, want)
				}
			}
		})
	}
}

// After a leader is lost, it is unknown what it delivered, so nothing is resent.
func TestNothingIsSentTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(t, "a"), newNode(t, "b")
		ours, theirs := feed("b", "a")
		ended := make(chan error, 1)
		go func() { ended <- b.Follow(ours, 1) }()
		if code, _, _ := theirs.Receive(); code != codeJoin {
			t.Fatalf("code %d", code)
		}
		_ = theirs.Send(codeWelcome, nil)
		got := make(chan error, 1)
		go func() {
			receivers, err := b.publish("1")
			if receivers != 0 {
				err = fmt.Errorf("%d receivers", receivers)
			}
			got <- err
		}()
		if code, _, _ := theirs.Receive(); code != codePublish {
			t.Fatalf("code %d", code)
		}
		theirs.Close()
		if err := errors.Join(<-got, <-ended); err != nil {
			t.Fatal(err)
		}
		a.Lead(2, always, []string{"b"})
		b.follow(a, 2)
		b.mustPublish(t, "2")
		a.want(t, "c=2/0")
	})
}

// Without a leader, a message times out and is never delivered.
func TestNoLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newNode(t, "a")
		a.Timeout = 20 * time.Millisecond
		if _, err := a.publish("1"); !errors.Is(err, api.ErrNoLeader) {
			t.Fatalf("error %v", err)
		}
		a.Timeout = 20 * time.Second
		a.Post(api.Message{Channel: []byte("p"), Payload: []byte("2")})
		go a.Lead(1, always, nil)
		a.mustPublish(t, "3")
		a.want(t, "p=2/0", "c=3/7")
	})
}

// A timed-out message does not arrive later, when the network recovers.
func TestLateMessageDoesNotArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newNode(t, "b")
		b.Timeout = 20 * time.Millisecond
		ours, theirs := feed("b", "a")
		go b.Follow(ours, 1)
		if code, _, err := theirs.Receive(); code != codeJoin || err != nil {
			t.Fatal(code, err)
		}
		if err := theirs.Send(codeWelcome, nil); err != nil {
			t.Fatal(err)
		}
		b.Listen(context.Background())
		if receivers, err := b.publish("1"); receivers != 0 || err != nil {
			t.Errorf("%d receivers, %v", receivers, err)
		}
		if code, body, err := theirs.Receive(); err == nil {
			t.Errorf("the leader still gets code %d, %q", code, body)
		}
	})
}

// A leader that holds too much stops reading its follower's messages, and loses none.
func TestLeaderOverloaded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(t, "a"), newNode(t, "b")
		var serves atomic.Bool // until set, node a holds incoming messages
		a.Lead(1, serves.Load, nil)
		b.follow(a, 1)
		b.Listen(context.Background())
		ms := []api.Message{{Payload: make([]byte, maxHeldBytes+1)}, {Payload: []byte("22")}}
		published := make(chan error, 1)
		go func() { published <- b.Publish(context.Background(), ms) }()
		if synctest.Wait(); a.holds() != 1 {
			t.Errorf("%d messages are held, want 1", a.holds())
		}
		serves.Store(true)
		if err := <-published; err != nil || ms[0].Receivers != maxHeldBytes+1 || ms[1].Receivers != 2 {
			t.Errorf("%d and %d receivers, %v", ms[0].Receivers, ms[1].Receivers, err)
		}
	})
}

// Messages returned by a leader that stepped down count toward the held size again.
func TestHeldAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(t, "a"), newNode(t, "b")
		a.Lead(1, func() bool { return false }, nil)
		_, ended := b.follow(a, 1)
		b.Listen(context.Background())
		b.Post(api.Message{Channel: []byte("p"), Payload: []byte("12")})
		a.StepDown()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}
		b.Hub.mu.Lock()
		defer b.Hub.mu.Unlock()
		if len(b.held) != 1 || b.heldBytes != len("p12") {
			t.Errorf("%d messages of %d bytes are held, want one of 3", len(b.held), b.heldBytes)
		}
	})
}

// A leader rejects followers from other terms and drops followers that do not read.
func TestRefusedAndSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(t, "a"), newNode(t, "b")
		a.Lead(2, always, nil)
		if _, ended := b.follow(a, 1); !errors.Is(<-ended, ErrNotLeading) {
			t.Error("joined in another term")
		}
		if _, ended := b.follow(a, 3); !errors.Is(<-ended, ErrNotLeading) {
			t.Error("joined in a later term")
		}
		f, ended := b.follow(a, 2)
		b.mustPublish(t, "1")
		f.Close()
		<-ended
		a.mustPublish(t, "2")
		b.follow(a, 2)
		b.mustPublish(t, "3")
		b.want(t, "c=1/7", "c=3/7")
		a.want(t, "c=1/0", "c=2/7", "c=3/0")
	})
}

// FuzzMessage checks that every decodable message survives a round trip.
func FuzzMessage(f *testing.F) {
	f.Add([]byte("\x00\x01cpayload"))
	f.Add([]byte("\x01\x00"))
	f.Add([]byte("\x00\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := readMessage(b)
		if err != nil {
			return
		}
		again, err := readMessage(appendMessage(nil, &m))
		if err != nil || again.Shard != m.Shard || !bytes.Equal(again.Channel, m.Channel) || !bytes.Equal(again.Payload, m.Payload) {
			t.Errorf("%q became %+v and then %+v (%v)", b, m, again, err)
		}
	})
}

// Under an older leader, a node without subscribers receives only its own messages, until Listen returns.
func TestOnlyListenersGetMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(t, "a"), newNode(t, "b")
		var listens atomic.Bool
		b.Listening = listens.Load
		a.Lead(1, always, []string{"b"})
		ours, theirs := feed("b", "a")
		defer ours.Close()
		go a.Accept(theirs)
		go b.Follow(olderEnd{ours}, 1)
		a.mustPublish(t, "1")
		b.mustPublish(t, "2")
		listens.Store(true)
		b.Listen(context.Background())
		a.mustPublish(t, "3")
		b.want(t, "c=2/7", "c=3/0")
		listens.Store(false)
		for range maxUnwanted + 1 {
			a.mustPublish(t, "4")
		}
		got := func() int {
			b.mu.Lock()
			defer b.mu.Unlock()
			return len(b.got)
		}
		for deadline := time.Now().Add(5 * time.Second); got() < 2+maxUnwanted+1 && time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		}
		b.mustPublish(t, "5") // once this returns, the leader has processed the unsubscribe
		a.mustPublish(t, "6")
		b.mustPublish(t, "7")
		if n := got(); n != 2+maxUnwanted+1+2 {
			t.Errorf("%d messages came", n)
		}
		listens.Store(true)
		b.Listen(context.Background())
		a.mustPublish(t, "8")
		for deadline := time.Now().Add(5 * time.Second); got() < 2+maxUnwanted+1+3; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("delivery did not resume")
			}
		}

		start := time.Now()
		newNode(t, "c").Listen(context.Background())
		if time.Since(start) < joinTimeout {
			t.Error("Listen did not wait for a leader")
		}
	})
}

// A dropped follower receives no more messages. Anything it publishes before noticing is delivered
// once, after it rejoins.
func TestDrop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newNode(t, "a"), newNode(t, "b")
		a.Lead(1, always, []string{"b"})
		ours, theirs := feed("b", "a")
		go a.Accept(theirs)
		resume := make(chan struct{})
		ended := make(chan error, 1)
		go func() { ended <- b.Follow(&pausedEnd{ours, resume}, 1) }()
		synctest.Wait()
		a.Drop(func(id string) bool { return id == "b" })
		_, _ = a.publish("missed")
		go b.publish("late")
		synctest.Wait()
		a.want(t, "c=missed/7")
		close(resume)
		<-ended
		b.follow(a, 1)
		a.want(t, "c=missed/7", "c=late/0")
		b.want(t, "c=late/7")
	})
}

// pausedEnd holds back everything after the leader's welcome until resume is closed.
type pausedEnd struct {
	*end
	resume chan struct{}
}

func (p *pausedEnd) Receive() (uint8, []byte, error) {
	code, body, err := p.end.Receive()
	if code != codeWelcome {
		<-p.resume
	}
	return code, body, err
}

// olderEnd makes the follower and its leader take each other for older binaries.
type olderEnd struct{ *end }

func (e olderEnd) Send(code uint8, body []byte) error {
	if code == codeJoin && body[8] == joinIdle {
		body[8] = 0
	}
	return e.end.Send(code, body)
}

func (e olderEnd) Receive() (uint8, []byte, error) {
	code, body, err := e.end.Receive()
	if code == codeWelcome {
		body = body[:1]
	}
	return code, body, err
}
