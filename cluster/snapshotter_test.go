package cluster

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/repair"
	"github.com/raftkv/raftkv/cluster/internal/snapshot"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
)

// Members take snapshots one after another, the leader last.
func TestSnapshotsTakeTurns(t *testing.T) { simulate(t, testSnapshotsTakeTurns) }
func testSnapshotsTakeTurns(t *testing.T) {
	nodes := trio(t)
	leader := leaderOf(t, nodes)
	order := leader.snapshotter.Order()
	if len(order) != 3 || order[2] != leader.cfg.NodeID || order[0] >= order[1] {
		t.Fatalf("order %v, and %s leads", order, leader.cfg.NodeID)
	}
	byID := func(id string) *testNode {
		return nodes[slices.IndexFunc(nodes, func(tn *testNode) bool { return tn.cfg.NodeID == id })]
	}
	first, second := byID(order[0]), byID(order[1])

	second.snapshotter.Stats.Writing.Add(1)
	if first.snapshotter.MyTurn() || leader.snapshotter.MyTurn() {
		t.Error("two would write at once")
	}
	second.snapshotter.Stats.Writing.Add(-1)
	second.snapshotter.Stats.Wants.Store(true)
	if !first.snapshotter.MyTurn() {
		t.Error("the first gives way to the second")
	}
	if leader.snapshotter.MyTurn() {
		t.Error("the leader does not give way")
	}
	second.snapshotter.Stats.Wants.Store(false)
	if !leader.snapshotter.MyTurn() {
		t.Error("the leader yields without a contender")
	}
}

// When a snapshot is due, it is written without a request, and older log entries are
// removed.
func TestSnapshotFallsDue(t *testing.T) { simulate(t, testSnapshotFallsDue) }
func testSnapshotFallsDue(t *testing.T) {
	tn := newNode(t, "n1")
	tn.snapshotPolicy = &snapshot.Policy{MinBytes: 1 << 20, MaxBytes: 1 << 20, Idle: 100 << 10, Ticks: 2, Tick: time.Millisecond}
	tn.run(t, "n1")
	write := func(bytes int) {
		t.Helper()
		for range bytes / 50_000 {
			tn.write(t, "SET k "+strings.Repeat("v", 50_000))
		}
	}
	write(1 << 20) // more than enough, under load and then idle
	eventually(t, "a snapshot of nearly all", func() bool {
		return tn.Status(t.Context()).SnapshotIndex > 0 && tn.snapshotter.Stats.State() == peer.NoSnapshot && tn.snapshotter.Stats.BytesSinceSnapshot() < 100<<10
	})
	if tn.snapshotter.Stats.Size.Load() < 50_000 {
		t.Errorf("its size is said to be %d bytes", tn.snapshotter.Stats.Size.Load())
	}
}

// slowTap delays the applier after each entry.
type slowTap struct{ delay atomic.Int64 }

func (s *slowTap) Append(fsm.Position, *entry.Batch, []byte) {
	time.Sleep(time.Duration(s.delay.Load()))
}
func (*slowTap) Skip(uint64, int64) {}
func (*slowTap) Oldest() uint64     { return math.MaxUint64 }

// behindMembershipChange returns a follower that needs about lag to reach a committed membership change, and the
// index of that change.
func behindMembershipChange(t *testing.T, lag time.Duration) (*testNode, uint64) {
	t.Helper()
	const entries = 80
	nodes, tap := threeNodes(t), new(slowTap)
	leader, follower := nodes[0], nodes[2]
	follower.tap = tap
	startTrio(t, nodes)
	settle(t, nodes...)
	tap.delay.Store(int64(lag / entries))
	t.Cleanup(func() { tap.delay.Store(0) })
	for range entries {
		leader.write(t, "INCR n")
	}
	change := leader.state.Raft.Load().AddNonvoter("n4", raft.ServerAddress(freeAddr()), 0, 0)
	if err := change.Error(); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the follower knows that the change is committed", func() bool {
		return follower.state.Raft.Load().CommitIndex() >= change.Index()
	})
	return follower, change.Index()
}

func TestRequestedSnapshotWaitsForMembershipChange(t *testing.T) {
	simulate(t, func(t *testing.T) {
		follower, change := behindMembershipChange(t, 4*time.Second)
		err := follower.Snapshot(t.Context())
		if got := follower.state.Raft.Load().SnapshotIndex(); err != nil || got < change {
			t.Errorf("got error %v and a snapshot at index %d, want no error and index %d or later", err, got, change)
		}
	})
}

func TestRequestedSnapshotGivesUpFarBehindMembershipChange(t *testing.T) {
	simulate(t, func(t *testing.T) {
		follower, _ := behindMembershipChange(t, 40*time.Second)
		wantRefusal(t, "snapshot", follower.Snapshot(t.Context()), "try again when it has caught up", false)
	})
}

// New keys and large values postpone a snapshot; small overwrites do not.
func TestSnapshotIsPostponed(t *testing.T) {
	const minBytes = 16 << 10
	sets := func(n, keys, size int) (commands []string) {
		for i := range n {
			commands = append(commands, fmt.Sprintf("SET k%d %s", i%keys, strings.Repeat("v", size)))
		}
		return commands
	}
	for _, tt := range []struct {
		name     string
		commands []string
		due      bool
	}{
		{"overwrites", sets(32, 1, 1<<10), true},
		{"new keys", sets(32, 32, 1<<10), false},
		{"many new keys", sets(160, 160, 1<<10), true},
		{"large values", sets(16, 1, 4<<10), false},
		{"many large values", sets(40, 1, 4<<10), true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				tn := newNode(t, "n1")
				tn.snapshotPolicy = &snapshot.Policy{MinBytes: minBytes, MaxBytes: 1 << 30, Idle: 1 << 30, Tick: time.Second}
				tn.run(t, "n1")
				for _, command := range tt.commands {
					tn.write(t, command)
				}
				time.Sleep(5 * time.Second)
				if got := tn.Status(t.Context()).SnapshotIndex > 0; got != tt.due {
					t.Errorf("snapshot written: got %v, want %v", got, tt.due)
				}
			})
		})
	}
}

// A value that arrives in chunks is written once, after its last chunk.
func TestNoSnapshotBetweenChunks(t *testing.T) { simulate(t, testNoSnapshotBetweenChunks) }
func testNoSnapshotBetweenChunks(t *testing.T) {
	tn := newNode(t, "n1")
	tn.snapshotPolicy = &snapshot.Policy{MinBytes: 16 << 10, MaxBytes: 1 << 30, Idle: 1 << 30, Tick: time.Millisecond}
	tn.diskLatency = 100 * time.Millisecond
	tn.run(t, "n1")
	tn.write(t, "SET k "+strings.Repeat("v", 6<<20))
	time.Sleep(5 * time.Second)
	if got := tn.snapshotter.Stats.Info(time.Now()).Written; got != 1 {
		t.Errorf("got %d snapshots, want 1", got)
	}
}

// A slow script takes few bytes of the log, but each start would run it again. This test runs
// in real time, because a script takes no simulated time.
func TestSnapshotAfterSlowEntries(t *testing.T) {
	t.Parallel()
	tn := newNode(t, "n1")
	tn.wait, tn.production = time.Minute, true
	tn.addr = "127.0.0.1:0"
	tn.snapshotPolicy = &snapshot.Policy{MinBytes: 1 << 20, MaxBytes: 1 << 20, Idle: 1 << 20, Tick: time.Millisecond, BytesPerSecond: 100 << 20}
	tn.run(t, "n1")
	var script api.Trace // other entries can follow the script before its reply arrives
	done := make(chan error, 1)
	tn.Submit([]api.Proposal{{
		Proposal: entry.Proposal{Commands: []entry.Command{{Args: [][]byte{[]byte("EVAL"), []byte("for i = 1, 5e7 do end"), []byte("0")}}}},
		Proto:    2, Trace: &script, Done: func(_ []byte, err error) { done <- err },
	}})
	if err := <-done; err != nil || script.Index == 0 {
		t.Fatalf("the script has index %d, %v", script.Index, err)
	}
	eventually(t, "a snapshot after the script", func() bool { return tn.Status(t.Context()).SnapshotIndex >= script.Index })
}

// The statistics that schedule the next snapshot are correct after an installed snapshot and after
// a restart.
func TestSnapshotStats(t *testing.T) { simulate(t, testSnapshotStats) }
func testSnapshotStats(t *testing.T) {
	leader, joins := newNode(t, "n1"), newNode(t, "n2")
	leader.run(t, "n1")
	for i := range 10 {
		leader.write(t, fmt.Sprintf("SET k%d %s", i, strings.Repeat("v", 100_000)))
	}
	if err := leader.Snapshot(background(t)); err != nil {
		t.Fatal(err)
	}
	size := leader.snapshotter.Stats.Size.Load()
	joins.run(t, "n2")
	joins.snapshotter.Stats.Applied.Bytes.Add(1 << 40) // as if it had applied a lot before falling behind
	if err := leader.Join(background(t), api.JoinRequest{ID: "n2", Raft: joins.addr}); err != nil {
		t.Fatal(err)
	}
	check := func(when string, tn *testNode) {
		t.Helper()
		if got := tn.snapshotter.Stats.Size.Load(); got != size {
			t.Errorf("%s: the newest snapshot has %d bytes, it is said to have %d", when, size, got)
		}
		if got := tn.snapshotter.Stats.BytesSinceSnapshot(); got > 10_000 {
			t.Errorf("%s: %d bytes are said to have been applied since", when, got)
		}
	}
	eventually(t, "n2 has the snapshot", func() bool { return joins.state.Applied.Restored.Load() > 0 })
	check("sent by a leader", joins)
	leader.stop(t)
	leader.run(t, "n1")
	check("after a start", leader)
}

// observedSink discards a snapshot, and calls onWrite before each write.
type observedSink struct {
	raft.DiscardSnapshotSink
	onWrite func()
}

func (s *observedSink) Write(p []byte) (int, error) {
	s.onWrite()
	return len(p), nil
}

// A snapshot in progress still writes the keys that were deleted after it began. If their space
// counted as free, a full node would accept writes, and refuse them again as the file grows.
func TestSnapshotKeepsItsSpace(t *testing.T) { simulate(t, testSnapshotKeepsItsSpace) }
func testSnapshotKeepsItsSpace(t *testing.T) {
	const size = 1_000_000
	tn := newNode(t, "n1")
	tn.run(t, "n1")
	tn.write(t, "SET k "+strings.Repeat("v", size))
	s := tn.snapshotter.Capture(tn.machine.Snapshot())
	defer s.Release()
	tn.write(t, "FLUSHALL")
	var needs int64
	if err := s.Persist(&observedSink{onWrite: func() { needs = tn.snapshotter.SnapshotNeeds() }}); err != nil {
		t.Fatal(err)
	}
	if needs < size {
		t.Errorf("during the snapshot: %d bytes are needed, want at least %d", needs, size)
	}
	if needs = tn.snapshotter.SnapshotNeeds(); needs >= size {
		t.Errorf("after the snapshot: %d bytes are needed, want less than %d", needs, size)
	}
}

// If a member's snapshot fails, the others need not wait until it tries again.
func TestFailedSnapshotReleasesTurn(t *testing.T) { simulate(t, testFailedSnapshotReleasesTurn) }
func testFailedSnapshotReleasesTurn(t *testing.T) {
	tn := newNode(t, "n1")
	tn.snapshotPolicy = &snapshot.Policy{MinBytes: 1 << 10, MaxBytes: 1 << 10, Idle: 1 << 10, Ticks: 2, Tick: time.Millisecond}
	var log logText
	tn.logs = &log
	tn.run(t, "n1")
	tn.write(t, "SET k v")
	dir := tn.dir + "/" + datadir.SnapshotDir
	if err := errors.Join(os.RemoveAll(dir), os.WriteFile(dir, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	tn.write(t, "SET k "+strings.Repeat("v", 2<<10))
	eventually(t, "a failure", func() bool { return log.count("snapshot not written") > 0 })
	if got := tn.snapshotter.Stats.State(); got != peer.NoSnapshot { // checked during the backoff
		t.Errorf("advertised state = %d", got)
	}
}

// Snapshots are not throttled during a rebuild, which ends only when the new state is on disk.
func TestRebuildSnapshotIsNotThrottled(t *testing.T) { simulate(t, testRebuildSnapshotIsNotThrottled) }
func testRebuildSnapshotIsNotThrottled(t *testing.T) {
	tn := newNode(t, "n1")
	tn.run(t, "n1")
	tn.write(t, "SET k v")
	s := tn.snapshotter.Capture(nil)
	if got := s.Urgency(); got != 0 {
		t.Errorf("urgency %v, want 0", got)
	}
	tn.rebuilder.Job.Store(&repair.RebuildJob{Installed: 1})
	defer tn.rebuilder.Job.Store(nil)
	if got := s.Urgency(); got != 1 {
		t.Errorf("while it is rebuilt: urgency %v, want 1", got)
	}
}
