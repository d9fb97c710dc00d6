package disk

import (
	"errors"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
)

// testDisk is a Disk on a follower, with hooks that tests can override.
type testDisk struct {
	*Disk
	compactor fakeCompactor
	leads     bool
	now       time.Duration
	cut       []uint64
	failed    chan error
	ended     chan struct{}
}

func newTestDisk(t *testing.T) *testDisk {
	t.Helper()
	dir, err := datadir.Open(t.TempDir(), "n1")
	must(t, err)
	t.Cleanup(dir.Close)
	d := &testDisk{now: time.Second, failed: make(chan error, 1), ended: make(chan struct{})}
	d.Disk = New(Config{
		Dir: dir, Reserve: 64 << 20, Compactor: &d.compactor, Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return d.now },
		LeaderOrStarting: func() bool { return d.leads }, IsLeader: func() bool { return d.leads },
		OnTruncate: func(from uint64) { d.cut = append(d.cut, from) },
		Fail:       func(err error) { d.failed <- err }, Stopped: d.ended,
	})
	return d
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fullLog is a log on a full disk.
type fullLog struct{ raft.LogStore }

func (fullLog) StoreLogs([]*raft.Log) error { return logstore.ErrNoSpace }

// A full disk normally just rejects the entry. Failing to store the leader's own configuration is
// fatal: hashicorp/raft would use it anyway, and nodes would disagree on the quorum.
func TestFullDiskAndConfigurations(t *testing.T) {
	d := newTestDisk(t)
	d.SetRaftRunning(true)
	logs, _ := d.Guard(fullLog{}, nil)
	for _, c := range []struct {
		leads bool
		kind  raft.LogType
	}{{true, raft.LogCommand}, {false, raft.LogConfiguration}} {
		d.leads = c.leads
		if err := logs.StoreLog(&raft.Log{Type: c.kind}); !errors.Is(err, logstore.ErrNoSpace) {
			t.Errorf("leads %v, a %v: %v, want that there is no space", c.leads, c.kind, err)
		}
	}
	if !d.Low() {
		t.Error("the disk is not short of space")
	}
	d.leads = true
	returned := make(chan struct{}, 1)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		logs.StoreLog(&raft.Log{Type: raft.LogConfiguration})
		returned <- struct{}{}
	}()
	select {
	case err := <-d.failed:
		if !strings.Contains(err.Error(), "cannot write") {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Fatal("a configuration that could not be stored is not fatal")
	}
	close(d.ended)
	<-ended
	if len(returned) > 0 {
		t.Error("the error was returned to Raft")
	}
}

// tenEntryLog is a log with ten entries.
type tenEntryLog struct{ raft.LogStore }

func (tenEntryLog) LastIndex() (uint64, error)       { return 10, nil }
func (tenEntryLog) DeleteRange(uint64, uint64) error { return nil }

// OnTruncate is called only for tail truncation.
func TestOnTruncate(t *testing.T) {
	d := newTestDisk(t)
	logs, _ := d.Guard(tenEntryLog{}, nil)
	must(t, logs.DeleteRange(1, 5))
	if len(d.cut) > 0 {
		t.Errorf("head compaction called OnTruncate(%d)", d.cut)
	}
	must(t, logs.DeleteRange(8, 10))
	if len(d.cut) != 1 || d.cut[0] != 8 {
		t.Errorf("deleting 8 to 10 called OnTruncate(%d)", d.cut)
	}
}

// A disk can run low on inodes as well as bytes. A file system that does not count inodes reports
// zero.
func TestFewInodes(t *testing.T) {
	d := newTestDisk(t)
	var fs unix.Statfs_t
	d.statfs = func(_ string, s *unix.Statfs_t) error { *s = fs; return nil }
	for _, c := range []struct {
		files, free uint64
		short       bool
	}{{1000, 500, false}, {1000, 15, true}, {1000, 17, true}, {1000, 20, false}, {0, 0, false}, {1000, 0, false}} {
		fs = unix.Statfs_t{Bsize: 4096, Bavail: 1 << 30, Files: c.files, Ffree: c.free}
		if d.Measure(); d.Low() != c.short {
			t.Errorf("%d of %d inodes free: short is %v", c.free, c.files, d.Low())
		}
	}
}

// After ENOSPC the disk stays low until the write would succeed, even if statfs, which ignores
// quotas, reports free space.
func TestDeniedSpace(t *testing.T) {
	d := newTestDisk(t)
	in := d.cfg.Dir.File(probeFile)
	must(t, os.Mkdir(in, 0o700)) // makes the probe fail
	d.recordDenied(1 << 20)
	for range 3 {
		if d.now += 2 * probeInterval; !d.Low() {
			t.Fatal("there is space again, though nothing can be written")
		}
		d.Measure()
	}
	must(t, os.Remove(in))
	d.now += 2 * probeInterval
	if d.Measure(); d.Low() {
		t.Error("what can be written again is still short of space")
	}
}

// countingLog counts appends.
type countingLog struct {
	raft.LogStore
	stored int
}

func (l *countingLog) StoreLogs([]*raft.Log) error { l.stored++; return nil }

// On a copy-on-write file system, entries are rejected before the write starts, and a small entry
// releases the ballast.
func TestCopyOnWrite(t *testing.T) {
	small, large := &raft.Log{Data: make([]byte, 100)}, &raft.Log{Data: make([]byte, 1<<20)}
	for _, c := range []struct {
		kind   uint32
		free   uint64
		entry  *raft.Log
		stored bool
	}{
		{0x9123683e, 64 << 20, large, true}, {0x9123683e, 8 << 20, large, false}, {0x2fc12fc1, 8 << 20, large, false},
		{0x9123683e, 8 << 20, small, true}, {0x9123683e, 0, small, true}, {0xef53, 0, large, true},
	} {
		d := newTestDisk(t)
		must(t, d.createBallast())
		d.statfs = func(_ string, s *unix.Statfs_t) error {
			s.Type, s.Bsize, s.Bavail = typeOf(s.Type, c.kind), 4096, c.free/4096
			return nil
		}
		d.detectCopyOnWrite()
		counting := &countingLog{}
		logs, _ := d.Guard(counting, nil)
		err := logs.StoreLog(c.entry)
		if c.stored != (err == nil) || c.stored != (counting.stored == 1) || err != nil && !errors.Is(err, logstore.ErrNoSpace) {
			t.Errorf("%x with %d bytes free, an entry of %d: stored %d times, %v", c.kind, c.free, len(c.entry.Data), counting.stored, err)
		}
	}
}

// typeOf converts a magic number to the platform's type for Statfs_t.Type.
func typeOf[T ~int32 | ~int64 | ~uint32](_ T, kind uint32) T { return T(kind) }

func TestBallastTakesLittleMemory(t *testing.T) {
	d := newTestDisk(t)
	d.cfg.Ballast = defaultBallast
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	must(t, d.createBallast())
	runtime.ReadMemStats(&after)
	info, err := d.cfg.Dir.Root().Stat(ballastFile)
	must(t, err)
	if got := after.TotalAlloc - before.TotalAlloc; info.Size() != defaultBallast || got > defaultBallast/4 {
		t.Errorf("a ballast of %d bytes allocates %d, want %d and at most a quarter", info.Size(), got, defaultBallast)
	}
}
