package server

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/settings"
)

// forwarding returns a forwarding follower of node2. Its fake applies proposals marked Forward.
func forwarding(t *testing.T) *testServer {
	s := newTestServer(t, func(o *Options) { o.Mode = session.Standalone })
	s.fake.set(func(f *fake) { f.leader, f.self = node2, false })
	return s
}

// refuseOnce rejects the next proposal that starts with command, and calls then with the lock held.
func (f *fake) refuseOnce(command string, err error, then func()) {
	f.set(func(f *fake) {
		f.refuse = func(_ int, p *api.Proposal) error {
			if string(p.Commands[0].Args[0]) != command {
				return nil
			}
			f.refuse = nil
			then()
			return err
		}
	})
}

// Only unapplied commands are resubmitted, in order.
func TestResubmit(t *testing.T) {
	for name, tt := range map[string]struct {
		err   error
		leads bool
	}{
		"the users have changed": {api.ErrOutdated, false},
		"another node leads":     {&api.NotLeaderError{Leader: node2}, false},
		"this node leads":        {api.ErrOutdated, true},
	} {
		t.Run(name, simulated(func(t *testing.T) {
			s := forwarding(t)
			forwarded := true
			s.fake.refuseOnce("INCRBY", tt.err, func() {
				s.fake.self = tt.leads
				s.fake.refuse = func(_ int, p *api.Proposal) error { forwarded = p.Forward; return nil }
			})
			s.dial().roundTrip(inline("INCR n", "MULTI", "INCRBY n 10", "GET n", "EXEC", "INCR n"),
				":1\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:11\r\n$2\r\n11\r\n:12\r\n")
			s.fake.set(func(f *fake) {
				if forwarded == tt.leads || f.followers != 1 {
					t.Errorf("forwarded again: %v, after %d barriers", forwarded, f.followers)
				}
			})
		}))
	}
}

func TestWhatIsNotResubmitted(t *testing.T) { simulate(t, testWhatIsNotResubmitted) }

func testWhatIsNotResubmitted(t *testing.T) {
	for _, tt := range []struct {
		err   error
		want  string
		tries int
	}{
		{api.ErrUnknownOutcome, "-UNKNOWN", 1},
		{api.ErrDiskFull, "-MISCONF", 1},
		{api.ErrNoLeader, "-CLUSTERDOWN", 1},
		{api.ErrOutdated, "-TRYAGAIN", 17},
	} {
		s := forwarding(t)
		s.fake.set(func(f *fake) { f.refuse = func(int, *api.Proposal) error { return tt.err } })
		c := s.dial()
		c.send("INCR n\r\n")
		c.expect(tt.want)
		if got := len(s.fake.takeSizes()); got != tt.tries {
			t.Errorf("%v: %d tries, want %d", tt.err, got, tt.tries)
		}
	}
}

// slowBarrier is a fake whose next FollowerBarrier waits for release, once it is armed.
type slowBarrier struct {
	*fake
	armed, entered atomic.Bool
	waits          atomic.Int32 // calls of Wait
	released       context.Context
	release        func()
}

func (b *slowBarrier) FollowerBarrier(ctx context.Context) (int64, error) {
	if b.armed.Swap(false) {
		b.entered.Store(true)
		<-b.released.Done()
	}
	return b.fake.FollowerBarrier(ctx)
}

func (b *slowBarrier) Wait(p api.Proposal) (takeBack func()) {
	b.waits.Add(1)
	return b.fake.Wait(p)
}

func withSlowBarrier(t *testing.T) (*testServer, *slowBarrier) {
	b := &slowBarrier{fake: newFake(t)}
	b.released, b.release = context.WithCancel(t.Context())
	s := New(Options{NodeID: "node1", Settings: settings.New(), Logger: slog.New(slog.DiscardHandler), Mode: session.Standalone}, b, b.machine)
	b.own = s
	t.Cleanup(func() { _ = s.Shutdown(context.Background()) })
	return &testServer{Server: s, fake: b.fake, t: t}, b
}

// This node learns the leader's ACL changes only through the barrier.
func TestPermissionsAreCheckedAgain(t *testing.T) { simulate(t, testPermissionsAreCheckedAgain) }

func testPermissionsAreCheckedAgain(t *testing.T) {
	for _, command := range []string{"LPOP l", "BLPOP l 0"} {
		s, slow := withSlowBarrier(t)
		word, _, _ := strings.Cut(command, " ")
		admin, c := s.dialPipe(), s.dialPipe()
		admin.roundTrip(inline("RPUSH l a", "ACL SETUSER u on >p +@all ~*"), ":1\r\n+OK\r\n")
		c.roundTrip("AUTH u p\r\n", "+OK\r\n")
		s.fake.set(func(f *fake) { f.self = false })
		s.fake.refuseOnce(word, api.ErrOutdated, func() { slow.armed.Store(true) })
		c.send(command + "\r\n")
		until(t, "the barrier", slow.entered.Load)
		s.fake.set(func(f *fake) { f.self = true })
		admin.roundTrip("ACL SETUSER u -"+word+"\r\n", "+OK\r\n")
		slow.release()
		c.expect("-NOPERM")
		if slow.waits.Load() > 1 { // it could be served before it is canceled
			t.Error("it has waited again")
		}
		admin.roundTrip("LLEN l\r\n", ":1\r\n")
	}
}

func TestRewait(t *testing.T) { simulate(t, testRewait) }

func testRewait(t *testing.T) {
	s := forwarding(t)
	c, other := s.dial(), s.dial()
	s.fake.refuseOnce("BLPOP", api.ErrOutdated, func() {})
	c.send("BLPOP l 0\r\n")
	until(t, "it waits again", func() bool {
		s.fake.mu.Lock()
		defer s.fake.mu.Unlock()
		return len(s.fake.sizes) >= 2
	})
	other.roundTrip("RPUSH l a b\r\n", ":2\r\n")
	c.expect("*2\r\n$1\r\nl\r\n$1\r\na\r\n")

	s.fake.refuseOnce("BLPOP", api.ErrOutdated, func() {})
	c.roundTrip("BLPOP nothing 0.05\r\n", "*-1\r\n")

	s.fake.set(func(f *fake) { f.refuse = func(int, *api.Proposal) error { return api.ErrOutdated } })
	c.send("BLPOP l 0\r\n")
	c.expectEOF()
	other.roundTrip("LLEN l\r\n", ":1\r\n")
}

// A blocked read continues on this node after it steps down.
func TestRewaitOfARead(t *testing.T) { simulate(t, testRewaitOfARead) }

func testRewaitOfARead(t *testing.T) {
	s := forwarding(t)
	s.fake.set(func(f *fake) { f.self = true })
	s.fake.refuseOnce("XREAD", &api.NotLeaderError{Leader: node2}, func() { s.fake.self = false })
	c := s.dial()
	c.send("XREAD BLOCK 0 STREAMS s 0\r\n")
	until(t, "it waits here", func() bool {
		s.fake.mu.Lock()
		defer s.fake.mu.Unlock()
		return s.fake.followers >= 2
	})
	s.dial().roundTrip("XADD s 1-0 f v\r\n", "$3\r\n1-0\r\n")
	c.expect("*1\r\n*2\r\n$1\r\ns\r\n*1\r\n*2\r\n$3\r\n1-0\r\n*2\r\n$1\r\nf\r\n$1\r\nv\r\n")
}

// A leader running an older version supports neither forwarded writes nor WAIT from followers.
func TestForwardingInAnOlderCluster(t *testing.T) {
	s := forwarding(t)
	older := api.Content{System: true, Commands: []api.Command{system.ClusterInit("uuid"), system.ClusterVersion(feature.Forwarding - 1)}}
	s.fake.entry([]api.Proposal{{Proposal: older, Proto: 2, Forward: true, Done: func([]byte, error) {}}})
	s.dial().roundTrip(inline("GET foo", "WAIT 1 1", "SET foo 1"), "$-1\r\n-"+string(errWaitOnFollower)+"\r\n-MOVED 12182 127.0.0.1:6380\r\n")
}
