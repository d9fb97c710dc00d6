package snapshot

import (
	"testing"
	"testing/synctest"
	"time"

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
