package server

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/listener"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/settings"
	"github.com/raftkv/raftkv/tests/support/memnet"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// fake is an in-memory, single-node Replicator over a real Machine. Tests control its role and its
// responses.
type fake struct {
	machine    *fsm.Machine
	queue      chan []api.Proposal
	work       sync.WaitGroup
	forward    *Server // the leader, target of Forward
	own        *Server // the server using this fake; target of Forward if forward is nil
	waiters    waiters
	local      atomic.Pointer[api.Local]
	snapshotAt atomic.Int64
	// snapshotTimeout is the time that the last Snapshot was allowed, or 0 if it had no deadline.
	snapshotTimeout atomic.Int64

	mu         sync.Mutex
	index      uint64                                  // guarded by mu
	now        int64                                   // guarded by mu: the leader's clock
	leader     system.Member                           // guarded by mu; zero: none known
	self       bool                                    // guarded by mu
	refuse     func(i int, p *api.Proposal) error      // guarded by mu: rejects a proposal and all later ones
	steps      int64                                   // guarded by mu: the budget of an entry; 0 for a large one
	gate       chan struct{}                           // guarded by mu: if non-nil, entries wait on it
	sizes      [][]int                                 // guarded by mu: for each Submit, the number of commands of each proposal
	barriers   int                                     // guarded by mu
	followers  int                                     // guarded by mu: FollowerBarriers
	ticks      int                                     // guarded by mu
	age        time.Duration                           // guarded by mu: staleness reported by Freshness
	barrierErr error                                   // guarded by mu
	holders    int                                     // guarded by mu: how many other members have the log up to stored
	stored     uint64                                  // guarded by mu
	gone       string                                  // guarded by mu: ID of a dead member
	voters     bool                                    // the members are reported as voters
	polls      atomic.Int64                            // calls of Status
	ahead      uint64                                  // empty entries that node2 is ahead by; 0 if it reports no index
	admin      func(what string, args ...string) error // guarded by mu
}

// batchIDs numbers the log entries of all fakes.
var batchIDs atomic.Uint64

var (
	node1 = system.Member{ID: "node1", Raft: "127.0.0.1:8000", RESP: "127.0.0.1:6379", HTTP: "127.0.0.1:8080"}
	node2 = system.Member{ID: "node2", Raft: "127.0.0.1:8001", RESP: "127.0.0.1:6380", HTTP: "127.0.0.1:8081"}
)

func newFake(t *testing.T) *fake {
	t.Helper()
	f := &fake{machine: fsm.New(), queue: make(chan []api.Proposal, 1024), leader: node1, self: true, now: 1_700_000_000_000, stored: math.MaxUint64}
	f.local.Store(&api.Local{LeaderSilence: -1, Snapshots: api.Snapshots{Writing: -1, Last: -1}})
	f.work.Go(f.run)
	t.Cleanup(func() {
		close(f.queue)
		f.work.Wait()
	})
	return f
}

func (f *fake) Publish(_ context.Context, ms []api.Message) error {
	f.own.Deliver(ms)
	return nil
}

func (f *fake) Listen(context.Context, api.SubscriptionKind) {}

func (f *fake) Post(m api.Message) { f.own.Deliver([]api.Message{m}) }

func (f *fake) run() {
	for ps := range f.queue {
		f.mu.Lock()
		gate := f.gate
		f.mu.Unlock()
		if gate != nil {
			<-gate
		}
		if len(ps) > 0 {
			for ps = slices.Clone(ps); len(ps) > 0; {
				ps = f.entry(ps)
			}
		}
		f.serve()
	}
}

// entry applies the proposals as one log entry, up to the first that is refused. It returns those
// that did not fit into the entry's budget.
func (f *fake) entry(ps []api.Proposal) (deferred []api.Proposal) {
	f.mu.Lock()
	var refused error
	var sizes []int
	b := &entry.Batch{Version: feature.Newest, ID: batchIDs.Add(1), Now: f.now}
	b.Subscribers = f.own != nil && f.own.HasSubscribers()
	for i := range ps {
		sizes = append(sizes, len(ps[i].Commands))
		if refused == nil && f.refuse != nil {
			refused = f.refuse(i, &ps[i])
		}
		if refused == nil && !f.self && !ps[i].Forward {
			refused = f.notLeader()
		}
		if refused == nil {
			b.Proposals = append(b.Proposals, ps[i].Proposal)
		}
	}
	f.sizes = append(f.sizes, sizes)
	f.index++
	at, steps := fsm.Position{Index: f.index, Term: 1}, cmp.Or(f.steps, 10_000_000)
	f.mu.Unlock()
	replies := make([]*resp.Writer, len(b.Proposals))
	for i := range replies {
		replies[i] = resp.NewWriter(ps[i].Proto, nil)
	}
	taken := len(replies)
	if f.own != nil {
		var victims []evict.Victim
		if b.Budget, victims = f.own.Evictor().Plan(b.Proposals); len(victims) > 0 {
			b.Proposals, replies = append(b.Proposals, evict.Proposal(victims)), append(replies, resp.NewWriter(2, nil))
		}
	}
	b.Budget.Steps = steps
	cut := f.machine.Apply(at, b, replies)
	for i := range taken {
		if applied, later := cut.Defers(b, i); later {
			ps[i].Advance(applied, replies[i].Bytes())
			deferred = append(deferred, ps[i])
		} else {
			ps[i].Done(replies[i].Bytes(), nil)
		}
	}
	for _, p := range ps[taken:] {
		p.Done(nil, refused)
	}
	return deferred
}

func (f *fake) notLeader() error {
	if f.leader.ID == "" {
		return api.ErrNoLeader
	}
	return &api.NotLeaderError{Leader: f.leader}
}

func (f *fake) Submit(ps []api.Proposal) { f.queue <- ps }

func (f *fake) ReadBarrier(context.Context) (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.barriers++
	switch {
	case f.barrierErr != nil:
		return 0, f.barrierErr
	case !f.self:
		return 0, f.notLeader()
	}
	return f.now, nil
}

func (f *fake) Settled() bool { return true }

func (f *fake) EntrySize() int { return 1 << 20 }

func (f *fake) FollowerBarrier(context.Context) (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.followers++
	if f.barrierErr != nil {
		return 0, f.barrierErr
	}
	if f.leader.ID == "" {
		return 0, api.ErrNoLeader
	}
	return f.machine.Now(), nil
}

func (f *fake) Tick(_ context.Context, now int64) error {
	f.mu.Lock()
	f.ticks++
	f.index++
	at := fsm.Position{Index: f.index, Term: 1}
	f.mu.Unlock()
	f.machine.Apply(at, &entry.Batch{Version: feature.Newest, ID: batchIDs.Add(1), Now: now}, nil)
	return nil
}

func (f *fake) Forward(ctx context.Context, c api.Caller, args [][]byte) ([]byte, error) {
	if f.forward != nil {
		return f.forward.RunForwarded(ctx, c, args)
	}
	f.mu.Lock()
	leads := f.self && f.leader.ID != ""
	f.mu.Unlock()
	if !leads {
		return nil, api.ErrNoLeader
	}
	return f.own.RunForwarded(ctx, c, args)
}

func (f *fake) Leader() (system.Member, bool, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.leader, f.self, f.leader.ID != ""
}

func (f *fake) Members() []api.MemberStatus {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := []api.MemberStatus{{Member: node1, Role: api.Follower}, {Member: node2, Role: api.Follower}}
	for i := range list {
		list[i].Alive, list[i].Voter = list[i].ID != f.gone, f.voters
		if list[i].ID == f.leader.ID {
			list[i].Role, list[i].Member = api.Leader, f.leader
		}
	}
	return list
}

func (f *fake) Status(context.Context) api.Status {
	f.polls.Add(1)
	return f.CachedStatus()
}

func (f *fake) CachedStatus() api.Status {
	nodes := f.Members()
	f.mu.Lock()
	defer f.mu.Unlock()
	nodes[0].Reachable, nodes[0].MatchIndex, nodes[0].Knows = true, f.index, 3
	if f.ahead > 0 {
		nodes[1].Reachable, nodes[1].MatchIndex = true, f.index+f.ahead
	}
	return api.Status{NodeID: "node1", ClusterID: "uuid", ClusterVersion: 2, Role: api.Leader, Term: 1, Leader: f.leader, AppliedIndex: f.index, Nodes: nodes}
}

func (f *fake) ask(what string, args ...string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.admin != nil {
		return f.admin(what, args...)
	}
	return nil
}

func (f *fake) Join(_ context.Context, r api.JoinRequest) error {
	if r.Learner {
		return f.ask("join", r.ID, r.Raft, "learner")
	}
	if r.Force {
		return f.ask("join", r.ID, r.Raft, "force")
	}
	return f.ask("join", r.ID, r.Raft)
}
func (f *fake) Leave(_ context.Context, id string) error      { return f.ask("leave", id) }
func (f *fake) ForceLeave(_ context.Context, id string) error { return f.ask("leave", id, "force") }
func (f *fake) Transfer(_ context.Context, id string) error   { return f.ask("transfer", id) }
func (f *fake) Snapshot(ctx context.Context) error {
	deadline, _ := ctx.Deadline()
	f.snapshotTimeout.Store(int64(max(0, time.Until(deadline))))
	return f.ask("snapshot")
}
func (f *fake) Rebuild(_ context.Context, id string) error { return f.ask("rebuild", id) }
func (f *fake) CreateToken(_ context.Context, ttl time.Duration) (string, error) {
	return "raftkv-join-x", f.ask("token", ttl.String())
}
func (f *fake) DropTokens(context.Context) error { return f.ask("no tokens") }
func (f *fake) Tokens(context.Context) ([]system.Token, bool, error) {
	t := system.Token{Hash: system.HashToken("raftkv-join-x"), Expires: 1_700_000_000_500}
	return []system.Token{t}, true, f.ask("tokens")
}
func (f *fake) Audit(context.Context) (api.AuditReport, error) {
	return api.AuditReport{
		Index: 7, Time: 1_700_000_000, Digest: "d1", Verdict: api.AuditIncomplete,
		Nodes: []api.NodeDigest{{ID: "node1", Digest: "d1", Verdict: api.AuditOK}, {ID: "node2", Verdict: api.AuditUnknown}},
	}, f.ask("audit")
}
func (f *fake) LastSnapshot() int64      { return f.snapshotAt.Load() }
func (f *fake) SlowEntry() api.SlowEntry { return api.SlowEntry{} }
func (f *fake) Local() api.Local         { return *f.local.Load() }
func (f *fake) ReplicaAcks(index uint64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.self {
		return 0, f.notLeader()
	}
	if index > f.stored {
		return 0, nil
	}
	return f.holders, nil
}

// set changes the fake under its lock.
func (f *fake) set(change func(f *fake)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(f)
}

// takeSizes returns what was submitted since the last call.
func (f *fake) takeSizes() [][]int {
	f.mu.Lock()
	defer f.mu.Unlock()
	sizes := f.sizes
	f.sizes = nil
	return sizes
}

// testServer is a Server on its own port, with a fake.
type testServer struct {
	*Server
	fake *fake
	addr string
	t    *testing.T
}

func newTestServer(t *testing.T, change ...func(*Options)) *testServer {
	t.Helper()
	return newConfiguredServer(t, nil, change...)
}

// newConfiguredServer is like newTestServer, but applies st, if set, before the server starts.
func newConfiguredServer(t *testing.T, st *Startup, change ...func(*Options)) *testServer {
	t.Helper()
	return startTestServer(t, func(s *Server) {
		if st != nil {
			if err := s.Configure(*st); err != nil {
				t.Fatal(err)
			}
		}
	}, change...)
}

// startTestServer is like newTestServer, but calls prepare before the server starts.
func startTestServer(t *testing.T, prepare func(*Server), change ...func(*Options)) *testServer {
	t.Helper()
	f := newFake(t)
	o := Options{NodeID: "node1", Settings: settings.New(), Logger: slog.New(slog.DiscardHandler)}
	for _, c := range change {
		c(&o)
	}
	s := New(o, &overridable{fake: f}, f.machine)
	f.own = s
	if !isSimulated(t) {
		s.shared.Tracking.Timeout = time.Hour // a stall would flush the clients' caches
	}
	prepare(s)
	ln := listen(t)
	ended := make(chan error, 1)
	go func() { ended <- s.Serve(ln) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), waitLimit(t))
		defer cancel()
		if err := s.Shutdown(ctx); err != nil {
			t.Errorf("shutdown: %v", err)
		}
		if err := <-ended; err != ErrClosed {
			t.Errorf("Serve: %v", err)
		}
	})
	until(t, "the users that count", func() bool {
		return s.shared.Users.CaughtUp()
	})
	f.set(func(f *fake) { f.followers = 0 })
	return &testServer{Server: s, fake: f, addr: ln.Addr().String(), t: t}
}

// client is a connection that sends raw bytes and expects exact replies.
type client struct {
	t    *testing.T
	conn net.Conn
	seen strings.Builder // what readUntil has read
}

func (s *testServer) dial() *client {
	s.t.Helper()
	conn, err := connect(s.t, s.addr)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { conn.Close() })
	return &client{t: s.t, conn: conn}
}

// dialPipe is dial for a server that does not listen.
func (s *testServer) dialPipe() *client { return s.dialPort(session.Port{Mode: s.shared.Mode}) }

// dialPort is like dialPipe, for any kind of port.
func (s *testServer) dialPort(port session.Port) *client {
	here, there := net.Pipe()
	ended := s.serveConn(port, there)
	s.t.Cleanup(func() {
		here.Close()
		<-ended
	})
	return &client{t: s.t, conn: here}
}

// serveConn serves nc through redcon, without the checks and background tasks of a listening server. The session exists
// when it returns, and the channel is closed after the session has ended.
func (s *Server) serveConn(port session.Port, nc net.Conn) <-chan struct{} {
	connected, ended := make(chan struct{}), make(chan struct{})
	_ = listener.Serve(memnet.Single(nc), func(nc net.Conn, replies io.Writer) listener.Client {
		defer close(connected)
		return s.shared.Connect(port, nc, replies, func() { close(ended) })
	})
	<-connected
	return ended
}

func (c *client) send(raw string) {
	c.t.Helper()
	if _, err := io.WriteString(c.conn, raw); err != nil {
		c.t.Fatal(err)
	}
}

// reader returns a reader for one call that does not read ahead, so a test can still read from conn.
func (c *client) reader() *respclient.Conn { return respclient.New(c.conn, waitLimit(c.t)) }

// expect reads as many bytes as want has, and compares them.
func (c *client) expect(want string) {
	c.t.Helper()
	if err := c.reader().Expect(want); err != nil {
		c.t.Fatal(err)
	}
}

// readUntil reads up to and including a text.
func (c *client) readUntil(end string) {
	c.t.Helper()
	got, err := c.reader().ReadUntil(end)
	if err != nil {
		c.t.Fatal(err)
	}
	c.seen.WriteString(got)
}

// roundTrip sends a command and expects a reply. Then it checks that nothing else came.
func (c *client) roundTrip(raw, want string) {
	c.t.Helper()
	c.send(raw)
	c.expect(want)
	c.send("ECHO mark\r\n")
	c.expect("$4\r\nmark\r\n")
}

// expectEOF expects the server to close the connection.
func (c *client) expectEOF() {
	c.t.Helper()
	if got, err := c.reader().ReadAll(); got != "" || err != nil {
		c.t.Fatalf("got %.100q, %v, want the end", got, err)
	}
}

// until waits for a condition.
func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(waitLimit(t)); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}
