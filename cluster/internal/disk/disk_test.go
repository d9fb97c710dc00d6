package disk

import (
	"errors"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/logstore"
)

// testDisk returns a disk whose node does not lead and does not fail, unless the test
// changes that.
type testDisk struct {
	*Disk
	leads  bool
	now    time.Duration
	cut    []uint64
	failed chan error
	ended  chan struct{}
}

func newTestDisk(t *testing.T) *testDisk {
	t.Helper()
	dir, err := datadir.Open(t.TempDir(), "n1")
	must(t, err)
	t.Cleanup(dir.Close)
	d := &testDisk{now: time.Second, failed: make(chan error, 1), ended: make(chan struct{})}
	d.Disk = New(Config{
		Dir: dir, Reserve: 64 << 20, Log: slog.New(slog.DiscardHandler), Now: func() time.Duration { return d.now },
		Leads: func() bool { return d.leads }, Proposes: func() bool { return d.leads },
		Cut:  func(from uint64) { d.cut = append(d.cut, from) },
		Fail: func(err error) { d.failed <- err }, Ended: d.ended,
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

// If the disk is full, it refuses the entry and the node continues. But if the entry is a
// configuration that this leader made, the node must end: the library would use the
// configuration anyway, and two nodes would count different majorities.
func TestFullDiskAndConfigurations(t *testing.T) {
	d := newTestDisk(t)
	d.Arm(true)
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
	if !d.Short() {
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
		if !strings.Contains(err.Error(), "cannot be written") {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Fatal("a configuration that could not be stored does not end the node")
	}
	close(d.ended)
	<-ended
	if len(returned) > 0 {
		t.Error("the library was told and could go on")
	}
}

// cutLog is a log of ten entries.
type cutLog struct{ raft.LogStore }

func (cutLog) LastIndex() (uint64, error)       { return 10, nil }
func (cutLog) DeleteRange(uint64, uint64) error { return nil }

// Cut is called only if entries are removed from the end of the log.
func TestCutTailIsTold(t *testing.T) {
	d := newTestDisk(t)
	logs, _ := d.Guard(cutLog{}, nil)
	must(t, logs.DeleteRange(1, 5))
	if len(d.cut) > 0 {
		t.Errorf("its beginning went: told from %d on", d.cut)
	}
	must(t, logs.DeleteRange(8, 10))
	if len(d.cut) != 1 || d.cut[0] != 8 {
		t.Errorf("8 to 10 went: told %d", d.cut)
	}
}

// A disk can be short of inodes as well as of bytes. A file system that does not count
// inodes reports zero.
func TestFewInodes(t *testing.T) {
	d := newTestDisk(t)
	var fs unix.Statfs_t
	d.statfs = func(_ string, s *unix.Statfs_t) error { *s = fs; return nil }
	for _, c := range []struct {
		files, free uint64
		short       bool
	}{{1000, 500, false}, {1000, 15, true}, {1000, 17, true}, {1000, 20, false}, {0, 0, false}, {1000, 0, false}} {
		fs = unix.Statfs_t{Bsize: 4096, Bavail: 1 << 30, Files: c.files, Ffree: c.free}
		if d.Measure(); d.Short() != c.short {
			t.Errorf("%d of %d inodes free: short is %v", c.free, c.files, d.Short())
		}
	}
}

// If a write found no space, the disk stays short until that write would succeed, even if
// the file system reports free space: it does not know about quotas.
func TestDeniedSpace(t *testing.T) {
	d := newTestDisk(t)
	in := d.cfg.Dir.File(probeFile)
	must(t, os.Mkdir(in, 0o700)) // nothing can be written there
	d.deny(1 << 20)
	for range 3 {
		if d.now += 2 * probePause; !d.Short() {
			t.Fatal("there is space again, though nothing can be written")
		}
		d.Measure()
	}
	must(t, os.Remove(in))
	d.now += 2 * probePause
	if d.Measure(); d.Short() {
		t.Error("what can be written again is still short of space")
	}
}

// countingLog is a log that counts what reaches it.
type countingLog struct {
	raft.LogStore
	stored int
}

func (l *countingLog) StoreLogs([]*raft.Log) error { l.stored++; return nil }

// If a file system copies on write, an entry is refused before it is written, and the
// ballast is removed for a small one.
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
		must(t, d.takeBallast())
		d.statfs = func(_ string, s *unix.Statfs_t) error {
			s.Type, s.Bsize, s.Bavail = typeOf(s.Type, c.kind), 4096, c.free/4096
			return nil
		}
		d.learnKind()
		counting := &countingLog{}
		logs, _ := d.Guard(counting, nil)
		err := logs.StoreLog(c.entry)
		if c.stored != (err == nil) || c.stored != (counting.stored == 1) || err != nil && !errors.Is(err, logstore.ErrNoSpace) {
			t.Errorf("%x with %d bytes free, an entry of %d: stored %d times, %v", c.kind, c.free, len(c.entry.Data), counting.stored, err)
		}
	}
}

// typeOf converts a number to the type that this system's statfs uses.
func typeOf[T ~int32 | ~int64 | ~uint32](_ T, kind uint32) T { return T(kind) }
