package snapshot

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/internal/disk"
)

// A local snapshot that finishes after a newer one was installed does not change the statistics.
func TestSnapshotIsOvertaken(t *testing.T) {
	var r Stats
	r.Applied.Bytes.Store(1000)
	r.record(totals{bytes: 1000}, 7, false) // installed from the leader
	r.record(totals{bytes: 400}, 5, false)  // local, started earlier
	if r.BytesSinceSnapshot() != 0 || r.Size.Load() != 7 {
		t.Errorf("%d bytes since one of %d; want 0, 7", r.BytesSinceSnapshot(), r.Size.Load())
	}
}

// The error comes from hashicorp/raft itself, because only its text identifies it. A MockFSM never applies
// a membership change, so it stays behind one, like a node that is replaying its log.
func TestSnapshotBehindMembershipChangeIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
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
		defer func() { await(r.Shutdown()) }()
		await(r.BootstrapCluster(raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: addr}}}))
		<-r.LeaderCh()
		await(r.Apply([]byte("write"), 0))
		await(r.AddNonvoter("n2", "n2", 0, 0))

		var s Stats
		err = r.Snapshot().Error()
		s.attempted(err)
		if got := s.Info(time.Now()); err == nil || got.Failing || got.Failures != 0 {
			t.Errorf("got error %v, failing %v, %d failures; want an error that counts as no failure", err, got.Failing, got.Failures)
		}
	})
}

// A snapshot that a client is waiting for is not throttled while there are no writes.
func TestAwaitedSnapshotIsNotThrottledWhenQuiet(t *testing.T) {
	synctest.Test(t, testAwaitedSnapshotIsNotThrottledWhenQuiet)
}

func testAwaitedSnapshotIsNotThrottledWhenQuiet(t *testing.T) {
	sn := &Snapshotter{Disk: new(disk.Disk), Stats: new(Stats), Rebuilding: func() bool { return false }}
	sn.Init()
	s := sn.Capture(nil)
	sn.waitingClients.Add(1)
	s.Urgency() // starts the quiet period
	time.Sleep(quietPeriod)
	if got := s.Urgency(); got != 1 {
		t.Errorf("without writes: urgency %v, want 1", got)
	}
	sn.Stats.Applied.writes.Add(1)
	if got := s.Urgency(); got > 0.5 {
		t.Errorf("after a write: urgency %v, want next to none", got)
	}
}

func TestSnapshotAfterBulkLoadIsNotThrottled(t *testing.T) {
	for _, tt := range []struct {
		name           string
		growth, writes int64
		pause          time.Duration
		want           float64
	}{
		{"load has ended", bulkBytes, 0, bulkQuietPeriod, 1},
		{"short pause", bulkBytes, 0, quietPeriod, 0},
		{"writes continue", bulkBytes, 1, bulkQuietPeriod, 0},
		{"little growth", bulkBytes - 1, 0, bulkQuietPeriod, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			sn := &Snapshotter{Disk: new(disk.Disk), Stats: new(Stats), Rebuilding: func() bool { return false }}
			sn.Init()
			sn.Stats.Applied.logged.Store(bulkBytes)
			sn.Stats.Applied.data.Store(tt.growth)
			s := sn.Capture(nil)
			s.Urgency() // starts the quiet period
			time.Sleep(tt.pause)
			sn.Stats.Applied.writes.Add(tt.writes)
			if got := s.Urgency(); got != tt.want {
				t.Errorf("%s: urgency %v, want %v", tt.name, got, tt.want)
			}
		})
	}
}
