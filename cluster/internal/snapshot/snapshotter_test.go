package snapshot

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/disk"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
)

// raftBehindMembershipChange returns a leader that refuses snapshots. A MockFSM never applies a membership
// change, so it stays behind one, like a node that is replaying its log.
func raftBehindMembershipChange(t *testing.T) *raft.Raft {
	t.Helper()
	config := raft.DefaultConfig()
	config.LocalID, config.LogOutput = "n1", io.Discard
	store := raft.NewInmemStore()
	addr, transport := raft.NewInmemTransport("")
	r, err := raft.NewRaft(config, new(raft.MockFSM), store, store, raft.NewInmemSnapshotStore(), transport)
	if err != nil {
		t.Fatal(err)
	}
	await := func(f raft.Future) {
		t.Helper()
		if err := f.Error(); err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { await(r.Shutdown()) })
	await(r.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: addr}}}))
	<-r.LeaderCh()
	await(r.Apply([]byte("write"), 0))
	await(r.AddNonvoter("n2", "n2", 0, 0))
	return r
}

// The error comes from hashicorp/raft itself, because only its text identifies it.
func TestSnapshotBehindMembershipChangeIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s Stats
		err := raftBehindMembershipChange(t).Snapshot().Error()
		s.attempted(err)
		if got := s.Info(time.Now()); err == nil || got.Failing || got.Failures != 0 {
			t.Errorf("got error %v, failing %v, %d failures; want an error that counts as no failure", err, got.Failing, got.Failures)
		}
	})
}

type noDivergence struct{}

func (noDivergence) CanSnapshot() bool { return true }
func (noDivergence) LacksKeys() bool   { return false }

// A lack of space wakes Run again at once, so only the pause keeps a node from spinning during a long replay.
func TestPostponedSnapshotPausesWithoutWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s := &Snapshotter{
			State: new(replica.State), Tasks: task.NewGroup(nil), Log: slog.New(slog.NewTextHandler(&log, nil)),
			Disk: new(disk.Disk), Divergence: noDivergence{}, Stats: new(Stats), Rebuilding: func() bool { return false },
		}
		defer s.Tasks.Cancel()
		s.Init()
		s.State.Raft.Store(&replica.RaftNode{Raft: raftBehindMembershipChange(t)})
		s.Stats.Applied.Bytes.Store(s.Policy.MaxBytes)

		for attempt := range int(time.Minute / replica.RetryInterval) {
			start := time.Now()
			s.writeIfDue(0)
			if got := time.Since(start); got != replica.RetryInterval {
				t.Fatalf("attempt %d: got a pause of %v, want %v", attempt, got, replica.RetryInterval)
			}
		}
		if log.Len() > 0 {
			t.Errorf("got log %q, want none", &log)
		}
	})
}

type diverged struct{}

func (diverged) CanSnapshot() bool { return false }
func (diverged) LacksKeys() bool   { return false }

// hashicorp/raft reports nothing new to snapshot if a node has applied no entry since its start, which counts as success.
func TestDivergedNodeRefusesSnapshot(t *testing.T) {
	s := &Snapshotter{State: new(replica.State), Disk: new(disk.Disk), Divergence: diverged{}}
	if err := s.WriteNow(t.Context()); err == nil {
		t.Error("got no error, want a refusal")
	}
}
