package tiering

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
)

// fake is both the Machine and the Node.
type fake struct {
	data     int64
	stats    fsm.TieringStats
	disk     api.DiskSpace
	writing  bool
	canceled error
}

func (f *fake) Bytes() int64                   { return f.data }
func (f *fake) PinnedBytes() int64             { return f.data / 10 }
func (f *fake) TieringStats() fsm.TieringStats { return f.stats }
func (f *fake) CancelSnapshots(err error)      { f.canceled = err }
func (f *fake) Local() api.Local               { return api.Local{Disk: f.disk} }
func (f *fake) Loading() bool                  { return false }
func (f *fake) WritingSnapshot() bool          { return f.writing }

// watch returns a Monitor of f, and a function that lets seconds pass, with a call of each before every check.
func watch(f *fake) (_ *Monitor, pass func(seconds int, each func())) {
	m, now := New(f, slog.New(slog.DiscardHandler)), time.Unix(1e9, 0)
	return m, func(seconds int, each func()) {
		for range seconds {
			now = now.Add(time.Second)
			each()
			m.Check(now, f)
		}
	}
}

func TestForecast(t *testing.T) {
	f := &fake{disk: api.DiskSpace{Capacity: 1_000_000, Free: 3_000_000}}
	m, pass := watch(f)
	pass(10, func() { f.data += 10_000 })
	if pass(110, func() {}); m.Status().FullIn != 0 {
		t.Errorf("after a single load: %+v", m.Status())
	}
	pass(4000, func() { f.data += 100 })
	if s := m.Status(); s.FullIn != 5000 || s.Pinned != 50_000 {
		t.Errorf("with steady growth: %+v", s)
	}
	f.disk.Free, f.disk.Reserve = 3000, 1000
	if pass(1, func() {}); int(m.Status().FullIn) != 20 {
		t.Errorf("with other files on the disk: %+v", m.Status())
	}
}

type slowFiles struct{ fsm.ColdFiles }

func (slowFiles) Read(fsm.ColdRef) ([]byte, error) {
	time.Sleep(2 * time.Millisecond)
	return nil, nil
}

func TestReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := new(fake)
		m, pass := watch(f)
		files := m.TimeReads(slowFiles{})
		pass(10, func() {
			_, _ = files.Read(fsm.ColdRef{})
			f.stats.Hits, f.stats.Misses = f.stats.Hits+3, f.stats.Misses+1
		})
		if s, h := m.Status(), m.ReadTimes(); s.Reads != 1 || s.MissRate != 0.25 || s.ReadP99 < 2 || s.ReadP99 > 2.2 || h.Count != 10 || h.Buckets[6] != 10 {
			t.Errorf("got %+v and %+v", s, h)
		}
		if pass(10, func() {}); m.Status().Reads != 0 || m.Status().ReadP99 != 0 {
			t.Errorf("when idle: %+v", m.Status())
		}
	})
}

func TestSnapshotsGiveWayOnAFullDisk(t *testing.T) {
	f := &fake{stats: fsm.TieringStats{Held: 100}, disk: api.DiskSpace{ColdRoom: 1000}}
	m, pass := watch(f)
	want := func(when string, hurry bool, canceled error) {
		t.Helper()
		if pass(30, func() {}); m.Hurries() != hurry || !errors.Is(f.canceled, canceled) {
			t.Errorf("%s: hurries %v, canceled with %v", when, m.Hurries(), f.canceled)
		}
	}
	want("with space", false, nil)
	f.disk.ColdRoom = 50
	want("with little space", true, nil)
	f.disk.Low, f.writing = true, true
	want("during the node's own snapshot", true, nil)
	f.writing = false
	want("on a full disk", true, ErrDiskFull)
}

func TestPeakLastsUntilASnapshot(t *testing.T) {
	var p peak
	for i, tt := range []struct {
		size int64
		s    api.Snapshots
		want int64
	}{
		{900, api.Snapshots{Changes: 1, Writing: -1}, 900},
		{500, api.Snapshots{Changes: 2, Writing: -1}, 900},
		{300, api.Snapshots{Changes: 3, Writing: 1}, 900},
		{200, api.Snapshots{Changes: 1, Writing: -1, Written: 1}, 500},
		{100, api.Snapshots{Writing: -1, Written: 2}, 100},
	} {
		if got := p.update(tt.size, tt.s); got != tt.want {
			t.Errorf("step %d: got %d, want %d", i, got, tt.want)
		}
	}
}
