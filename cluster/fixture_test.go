package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/clock"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/snapshot"
	"github.com/raftkv/raftkv/cluster/internal/write"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/resp"
)

// testKind is the kind of log that the tests' nodes use. tests/internal/proc reads the
// same environment variable.
func testKind() logstore.Kind { return logstore.Kind(os.Getenv("RAFTKV_TEST_LOG_STORE")) }

// testNode is a Node in this process with its Machine.
type testNode struct {
	*Node
	machine        *fsm.Machine
	dir            string
	addr           string
	advertise      string // advertised address; "" means addr
	wall           func() time.Time
	elapsed        func() time.Duration // the monotonic clock; nil for the default
	wait           time.Duration        // how long to wait for a leader
	auditEvery     time.Duration        // the interval between audits; 0 for no automatic ones
	network        replica.Network
	known          bool                 // peers may know the address, so an uninitialized node listens first
	maxVersion     uint64               // newest supported cluster version; 0 for the default
	manualUpgrade  bool                 // wait for Upgrade, as the binary does by default
	snapshotPolicy *snapshot.Policy     // snapshot policy; nil for the default
	logs           io.Writer            // nil to print the end of the log if the test fails
	evictor        func() write.Evictor // creates the evictor; nil for none
	hold           *writeHold           // delays disk writes; nil for none
	diskLatency    time.Duration        // added to each write to the log or the vote
	logStore       logstore.Kind        // empty for testKind
	ballast        int64                // size of the ballast file; 0 for testBallast
	tap            LogTap               // may be nil
	keys           *keyring.Keyring     // nil for plaintext
	onDial         func(addr string)    // called before each outgoing connection; may be nil
	onBatch        func()               // called before each entry; may be nil
	onDiskWrite    func()               // called after each write to the log or the vote; may be nil
	entrySteps     int64                // work budget of an entry; 0 for the default
	priority       int
	wrapConn       connWrapper // applied to each outgoing connection; may be nil
	isLearner      bool
	password       string                // the administrator's password; "" for none
	region         *region               // nil for a node without delayed links
	production     bool                  // use TCP and the default clock, ticker and file sizes
	refusal        atomic.Pointer[error] // the error for commands that are forwarded to it; nil to run them
	refused        atomic.Int64          // how many got that error

	wrapSnapshots func(raft.SnapshotStore) raft.SnapshotStore // may be nil

	wrapLog func(raft.LogStore) raft.LogStore                               // may be nil
	dial    func(ctx context.Context, proto, addr string) (net.Conn, error) // opens connections; nil for the default
}

// connWrapper decorates a connection that was dialed to addr.
type connWrapper func(addr string, c net.Conn) net.Conn

// freeAddr returns an address of the in-memory network that no other node uses.
func freeAddr() string { return network.FreeAddr() }

// newNode returns a node that is not started yet.
func newNode(t *testing.T, id string) *testNode {
	t.Helper()
	return &testNode{dir: filepath.Join(t.TempDir(), id), addr: freeAddr(), wall: time.Now, wait: 5 * time.Second}
}

// run opens the node's data directory and starts the node.
func (tn *testNode) run(t testing.TB, id string, join ...string) {
	t.Helper()
	tn.machine = fsm.New()
	if tn.logs == nil {
		tn.logs = keepLog(t, id)
	}
	n, err := Open(tn.config(id, join), tn.machine)
	if err != nil {
		t.Fatal(err)
	}
	tn.Node = n
	if tn.snapshotPolicy != nil {
		n.snapshotter.Policy = *tn.snapshotPolicy
	}
	n.OnForward(func(ctx context.Context, c api.Caller, args [][]byte) ([]byte, error) {
		if err := tn.refusal.Load(); err != nil {
			tn.refused.Add(1)
			return nil, *err
		}
		return tn.do(c.DB, args)
	})
	if tn.evictor != nil {
		n.SetEvictor(tn.evictor())
	}
	if tn.password != "" {
		n.gatekeeper.Passwords = []string{tn.password}
		n.SetLogins(requiring(tn.password))
	}
	if err := n.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tn.stop(t) })
}

func (tn *testNode) config(id string, join []string) Config {
	level := slog.LevelWarn
	if testing.Verbose() {
		level = slog.LevelInfo
	}
	cfg := Config{
		NodeID: id, DataDir: tn.dir, RaftAddr: tn.addr, RaftAdvertise: cmp.Or(tn.advertise, tn.addr),
		RESPAdvertise: "127.0.0.1:6" + id[len(id)-1:], HTTPAdvertise: "127.0.0.1:8" + id[len(id)-1:],
		LeaderPriority: tn.priority, Join: join, newAddress: !tn.known, LeaderWait: tn.wait, Clock: tn.wall, AuditInterval: tn.auditEvery,
		LogStore: cmp.Or(tn.logStore, testKind()), Network: tn.network, maxVersion: tn.maxVersion, entrySteps: tn.entrySteps,
		AutoUpgrade: !tn.manualUpgrade, Learner: tn.isLearner, wrapLog: tn.wrapLog, wrapSnapshots: tn.wrapSnapshots, Tap: tn.tap,
		Logger: slog.New(slog.NewTextHandler(tn.logs, &slog.HandlerOptions{Level: level})).With("node", id),
	}
	if !tn.production {
		cfg.Listen, cfg.Dial, cfg.Ticker = network.Listen, network.Dial, ticker.NewTicker()
		cfg.elapsed, cfg.segmentSize, cfg.ballast = clock.Monotonic(), testSegmentSize, cmp.Or(tn.ballast, testBallast)
		cfg.OnBatch = func(int) {
			if tn.onBatch != nil {
				tn.onBatch()
			}
			time.Sleep(entryTime)
		}
	}
	if tn.elapsed != nil {
		cfg.elapsed = tn.elapsed
	}
	if onDial := tn.onDial; onDial != nil {
		cfg.Dial = func(ctx context.Context, proto, addr string) (net.Conn, error) {
			onDial(addr)
			return network.Dial(ctx, proto, addr)
		}
	}
	if wrap := tn.wrapConn; wrap != nil {
		cfg.Dial = func(ctx context.Context, proto, addr string) (net.Conn, error) {
			c, err := network.Dial(ctx, proto, addr)
			if err != nil {
				return nil, err
			}
			return wrap(addr, c), nil
		}
	}
	if tn.dial != nil {
		cfg.Dial = tn.dial
	}
	if tn.region != nil {
		cfg.Dial = tn.region.dial
	}
	if latency := tn.diskLatency; latency > 0 {
		cfg.OnDiskWrite = func(time.Duration) { time.Sleep(latency) }
	}
	if onWrite := tn.onDiskWrite; onWrite != nil {
		cfg.OnDiskWrite = func(time.Duration) { onWrite() }
	}
	if tn.keys != nil {
		cfg.Keys, cfg.LogStore = tn.keys, logstore.Segmented
	}
	if tn.hold != nil { // bbolt's writes never return early
		cfg.LogStore, cfg.OnDiskWrite = logstore.Segmented, tn.hold.wait
	}
	return cfg
}

func (tn *testNode) stop(t testing.TB) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := tn.Node.Stop(ctx); err != nil {
		t.Errorf("stop %s: %v", tn.cfg.NodeID, err)
	}
}

// do proposes one command and waits for its reply.
func (tn *testNode) do(db int, args [][]byte) (reply []byte, err error) {
	done := make(chan struct{})
	tn.Submit([]api.Proposal{{
		Proposal: entry.Proposal{DB: db, Commands: []entry.Command{{Args: args}}},
		Proto:    2,
		Done: func(b []byte, e error) {
			reply, err = append([]byte(nil), b...), e
			close(done)
		},
	}})
	<-done
	return reply, err
}

func words(s string) [][]byte {
	var args [][]byte
	for _, w := range strings.Fields(s) {
		args = append(args, []byte(w))
	}
	return args
}

// write runs a command that must succeed.
func (tn *testNode) write(t testing.TB, cmd string) string {
	t.Helper()
	reply, err := tn.do(0, words(cmd))
	if err != nil {
		t.Fatalf("%s: %s: %v", tn.cfg.NodeID, cmd, err)
	}
	return string(reply)
}

// read does a linearizable read on this node.
func (tn *testNode) read(t *testing.T, cmd string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for {
		now, err := tn.FollowerBarrier(ctx)
		if err != nil {
			t.Fatalf("%s: %s: %v", tn.cfg.NodeID, cmd, err)
		}
		w := resp.NewWriter(2, nil)
		err = tn.machine.Read(&entry.Proposal{Commands: []entry.Command{{Args: words(cmd), Read: true}}}, now, w)
		if err == nil {
			return string(w.Bytes())
		}
		if err := tn.Tick(ctx, now); err != nil {
			t.Fatalf("%s: %s: tick: %v", tn.cfg.NodeID, cmd, err)
		}
	}
}

// eventually waits for a condition.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(30 * time.Second); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("not in time: %s", what)
		}
	}
}

func background(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// trio starts three nodes, the first of which invites the others.
func trio(t *testing.T) []*testNode {
	t.Helper()
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	startTrio(t, nodes)
	return nodes
}

// startTrio starts nodes n1, n2 and so on, the first of which invites the others.
func startTrio(t *testing.T, nodes []*testNode) {
	t.Helper()
	for i, tn := range nodes {
		tn.run(t, fmt.Sprintf("n%d", i+1))
	}
	for i, tn := range nodes[1:] {
		addMember(t, nodes[0], api.JoinRequest{ID: fmt.Sprintf("n%d", i+2), Raft: tn.addr})
	}
}

// addMember adds an empty node, retrying while there is no leader.
func addMember(t *testing.T, leader *testNode, r api.JoinRequest) {
	t.Helper()
	ctx := background(t)
	for {
		err := leader.Join(ctx, r)
		if err == nil {
			return
		}
		if sleep.For(ctx, replica.RetryInterval); ctx.Err() != nil {
			t.Fatalf("join %s: %v", r.ID, err)
		}
	}
}

func leaderOf(t *testing.T, nodes []*testNode) (leader *testNode) {
	t.Helper()
	eventually(t, "a leader that serves", func() bool {
		for _, tn := range nodes {
			if _, ok := tn.leadership.Serving(); ok {
				leader = tn
				return true
			}
		}
		return false
	})
	return leader
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
