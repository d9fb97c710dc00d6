package cluster

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/fsm"
)

// snapshotFiles returns the number of snapshots on disk.
func (tn *testNode) snapshotFiles(t *testing.T) int {
	t.Helper()
	files, err := filepath.Glob(tn.dir + "/snapshots/*.snap")
	must(t, err)
	return len(files)
}

// dropLog takes a snapshot and deletes the entries that it covers, even if a member lacks them.
func (tn *testNode) dropLog(t *testing.T) {
	t.Helper()
	must(t, tn.Snapshot(background(t)))
	r := tn.state.Raft.Load()
	_, err := r.Compact(r.SnapshotIndex())
	must(t, err)
}

// A follower with data validates the leader's snapshot and then reloads, which revokes the snapshots
// that would keep the old data in memory.
func TestInstallReloads(t *testing.T) { simulate(t, testInstallReloads) }
func testInstallReloads(t *testing.T) {
	nodes := trio(t)
	n1, n3 := nodes[0], nodes[2]
	n1.write(t, "SET k old")
	settle(t, nodes...)
	must(t, n3.Snapshot(background(t)))
	n1.write(t, "SET k new")
	must(t, n1.Snapshot(background(t)))
	settle(t, nodes...)
	snaps := n1.state.Raft.Load().Snaps
	metas, err := snaps.List()
	must(t, err)
	_, file, err := snaps.Open(metas[0].ID)
	must(t, err)

	held := n3.machine.Snapshot()
	done := make(chan error, 1)
	go func() { done <- n3.launcher.applier.Restore(file) }() // the cluster is idle, so Raft does not use the applier
	eventually(t, "n3 is loading", n3.Loading)
	eventually(t, "the snapshot is revoked", func() bool { _, err := held.WriteTo(io.Discard); return errors.Is(err, fsm.ErrRevoked) })
	held.Release()
	must(t, <-done)
	if got := n3.read(t, "GET k"); got != "$3\r\nnew\r\n" || n3.Loading() {
		t.Errorf("GET k = %q, loading %v", got, n3.Loading())
	}
}

// rewindable is a snapshot file in memory.
type rewindable struct{ *bytes.Reader }

func (rewindable) Close() error { return nil }
func (r rewindable) Rewind() error {
	_, err := r.Seek(0, io.SeekStart)
	return err
}

func TestCorruptSnapshotKeepsTheState(t *testing.T) { simulate(t, testCorruptSnapshotKeepsTheState) }
func testCorruptSnapshotKeepsTheState(t *testing.T) {
	tn := newNode(t, "n1")
	tn.run(t, "n1")
	tn.write(t, "SET k v")
	var b bytes.Buffer
	s := tn.machine.Snapshot()
	_, err := s.WriteTo(&b)
	s.Release()
	must(t, err)
	b.Bytes()[b.Len()-1]++
	if tn.launcher.applier.Restore(rewindable{bytes.NewReader(b.Bytes())}) == nil {
		t.Fatal("a corrupt snapshot was restored")
	}
	if tn.Loading() || tn.read(t, "GET k") != "$1\r\nv\r\n" {
		t.Error("the old state is gone")
	}
}

// Trailing entries are limited by size, except on a leader while a member needs them. An older
// snapshot stays only while the log leads from it.
func TestCompaction(t *testing.T) { simulate(t, testCompaction) }
func testCompaction(t *testing.T) {
	nodes := trio(t)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	n1.snapshotter.TrailingBytes, n2.snapshotter.TrailingBytes = 256<<10, 256<<10
	snapshot := func(tn *testNode) { must(t, tn.snapshotter.Write(background(t), replica.TrailingLogs)) }
	n1.write(t, "SET k v")
	settle(t, nodes...)
	snapshot(n2)
	n1.write(t, "SET k w")
	settle(t, nodes...)
	snapshot(n2)
	if first, files := n2.Local().FirstIndex, n2.snapshotFiles(t); first != 1 || files != 2 {
		t.Errorf("small entries: the log starts at %d, with %d snapshots; want 1 and 2", first, files)
	}
	n3.stop(t)
	left := n1.machine.Applied().Index
	for _, key := range []string{"a", "b", "c", "d", "e", "f"} {
		n1.write(t, "SET "+key+" "+strings.Repeat("v", 256<<10))
	}
	settle(t, n1, n2)
	snapshot(n1)
	snapshot(n2)
	if first, files := n2.Local().FirstIndex, n2.snapshotFiles(t); first <= left+1 || files != 1 {
		t.Errorf("large entries: the log starts at %d, with %d snapshots; want above %d and 1", first, files, left+1)
	}
	if first := n1.Local().FirstIndex; first > left {
		t.Errorf("the leader's log starts at %d, but n3 stopped at %d", first, left)
	}
	n3.run(t, "n3")
	settle(t, nodes...)
	if at := n3.state.Applied.Restored.Load(); at != 0 {
		t.Errorf("n3 needed the snapshot at %d", at)
	}
	eventually(t, "the leader deletes the entries", func() bool { return n1.Local().FirstIndex > left+1 })
}

// A requested snapshot compacts the whole log, except for the entries that a member that is up still lacks.
func TestRequestedSnapshotKeepsEntriesForLaggingMember(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trioWithBacklog(t, 4, 0)
		n1, n3 := nodes[0], nodes[2]
		must(t, n1.Snapshot(background(t)))
		snapshot := n1.state.Raft.Load().SnapshotIndex()
		if first, has := n1.Local().FirstIndex, n3.lastIndex(); has >= snapshot-1 || first > has {
			t.Errorf("the leader's log starts at %d and its snapshot is at %d; n3 lags at %d", first, snapshot, has)
		}
		eventually(t, "the leader deletes the entries", func() bool { return n1.Local().FirstIndex == snapshot })
		settle(t, nodes...)
		if at := n3.state.Applied.Restored.Load(); at != 0 {
			t.Errorf("n3 needed the snapshot at %d", at)
		}
	})
}

func TestRequestedSnapshotAndSilentMember(t *testing.T) {
	for silence, wantKept := range map[time.Duration]bool{time.Second: true, 7 * time.Second: true, 15 * time.Second: false} {
		t.Run(silence.String(), simulated(func(t *testing.T) {
			voters, learner := twoRegions(t)
			settle(t, voters[0], learner)
			learner.region.cut.Store(true)
			for range 5 {
				voters[0].write(t, "INCR n")
			}
			must(t, voters[0].Snapshot(background(t)))
			time.Sleep(silence)
			if first := voters[0].Local().FirstIndex; (first <= learner.lastIndex()) != wantKept {
				t.Errorf("the leader's log starts at %d and the learner's ends at %d; want its entries kept = %v", first, learner.lastIndex(), wantKept)
			}
		}))
	}
}

func TestRequestedSnapshotKeepsNoEntriesForStoppedMember(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		n1, n2, n3 := nodes[0], nodes[1], nodes[2]
		settle(t, nodes...)
		n3.stop(t)
		for range 5 {
			n1.write(t, "INCR n")
		}
		settle(t, n1, n2)
		must(t, n1.Snapshot(background(t)))
		if first, want := n1.Local().FirstIndex, n1.state.Raft.Load().SnapshotIndex(); first != want {
			t.Errorf("the leader's log starts at %d, want %d", first, want)
		}
	})
}

// largeLog is a log of 1 MiB entries.
type largeLog struct{ raft.LogStore }

func (largeLog) GetLog(index uint64, e *raft.Log) error {
	*e = raft.Log{Index: index, Data: make([]byte, 1<<20)}
	return nil
}

func TestReplayIsPaced(t *testing.T) { simulate(t, testReplayIsPaced) }
func testReplayIsPaced(t *testing.T) {
	tn := newNode(t, "n1")
	tn.run(t, "n1")
	for range 100 {
		tn.write(t, "SET k v")
	}
	state := new(replica.State) // has applied nothing
	state.Raft.Store(tn.state.Raft.Load())
	for _, tt := range []struct {
		name           string
		applied, index uint64
		busy           bool
		want           time.Duration
	}{
		{"first batch", 0, maxBatch, true, 0},
		{"ahead", 0, 90, true, maxPaceWait},
		{"far ahead of a long entry", 0, 100, true, maxOverfullWait},
		{"far ahead of an idle applier", 0, 100, false, maxPaceWait},
		{"applier has caught up", 50, 100, true, 0},
		{"uncommitted", 0, 1000, true, 0},
	} {
		log := &pacedLog{LogStore: largeLog{}, state: state, ctx: t.Context(), batch: maxBatch}
		data := make([]byte, 1<<20)
		for index := range tt.index {
			log.add(&raft.Log{Index: index, Data: data})
		}
		state.Applied.Index.Store(tt.applied)
		state.Applied.Busy.Store(tt.busy)
		start := time.Now()
		must(t, log.GetLog(tt.index, new(raft.Log)))
		if got := time.Since(start); got != tt.want {
			t.Errorf("%s: waited %v of simulated time, want %v", tt.name, got, tt.want)
		}
	}
}
