package memory

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

const mb = 1_000_000

// process simulates a node with 1,000 MB of usable memory, so that 10 MB is one percent.
type process struct {
	search        int64 // indexes; part of other
	searchPending int64
	*HeapWatcher
	t   *testing.T
	now time.Time
	log strings.Builder

	data, other, garbage, holes int64 // in MB; other is live, but not data
	overhead, clients           int64 // parts of other
	stats                       int64 // part of other
	keys, objects               int64
	shared                      int64 // the part of data that takes no heap
	heap                        Heap
	snapshotting                bool
	peers                       api.MemoryLimits

	forced int      // calls to Collect
	sheds  []string // what had to give way
}

func newProcess(t *testing.T, data, other int64) *process {
	p := &process{t: t, now: time.Unix(1e9, 0), data: data, other: other, peers: api.MemoryLimits{Capacity: math.MaxInt64}}
	p.HeapWatcher = New(Config{
		Limit: 1100 * mb, Usable: 1000 * mb, Log: slog.New(slog.NewTextHandler(&p.log, nil)),
		Measure: func() Heap {
			p.heap.Objects, p.heap.Holes = (p.data-p.shared+p.other+p.garbage)*mb, p.holes*mb
			return p.heap
		},
		Collect: func() { p.forced++; p.collect() },
		Data:    func() int64 { return p.data * mb },
		Sample: func() Sample {
			return Sample{Data: p.data * mb, Footprint: (p.data + p.overhead) * mb, Objects: p.objects, Keys: p.keys}
		},
		Holders: func() Holders {
			return Holders{Clients: p.clients * mb, AccessStats: p.stats * mb, AccessStatsPerKey: 16, Search: p.search * mb, SearchPending: p.searchPending * mb}
		},
		Evicts:           func() bool { return false },
		Snapshotting:     func() bool { return p.snapshotting },
		Peers:            func() api.MemoryLimits { return p.peers },
		OnStatus:         func(Status) {},
		AbandonTransfers: func() { p.sheds = append(p.sheds, "transfers") },
		AbandonSnapshots: func() { p.sheds = append(p.sheds, "snapshots") },
		ShedClients:      func(int64) { p.sheds = append(p.sheds, "clients") },
	})
	p.cycle()
	return p
}

func (p *process) collect() {
	p.heap.Cycles++
	p.heap.Live, p.garbage = (p.data-p.shared+p.other)*mb, 0
}

// check runs a check after d. The pause after a forced collection follows real time, so check ends it.
func (p *process) check(d time.Duration) Status {
	p.now, p.nextCollect = p.now.Add(d), time.Time{}
	p.sampler.update()
	p.Check(p.now)
	return p.Status()
}

// cycle simulates a collection by the runtime, and the check that follows it.
func (p *process) cycle() Status {
	p.collect()
	return p.check(time.Millisecond)
}

func (p *process) wantRoom(when string, s Status, want int64) {
	p.t.Helper()
	if s.Own.Room != want*mb || s.Cluster.Capacity != (p.data+want)*mb {
		p.t.Errorf("%s: room %d, capacity %d; want %d MB of room", when, s.Own.Room, s.Cluster.Capacity, want)
	}
}

func TestRoom(t *testing.T) {
	p := newProcess(t, 500, 100)
	p.wantRoom("at first", p.Status(), 320)
	p.garbage = 300
	p.wantRoom("with garbage", p.check(time.Second), 320)
	p.data += 50
	p.wantRoom("with data that no collection has seen", p.check(time.Second), 270)
	p.other += 20
	p.wantRoom("with more buffers", p.cycle(), 250)
	p.holes = 130
	p.wantRoom("with a fragmented heap", p.cycle(), 200)
	if p.forced != 0 || p.sheds != nil {
		t.Errorf("%d forced collections, shed %v; want none", p.forced, p.sheds)
	}
}

func TestLimitChanges(t *testing.T) {
	p := newProcess(t, 500, 100)
	p.SetLimit(550*mb, 500*mb)
	p.wantRoom("with a lower limit", p.check(time.Second), -140)
	p.SetLimit(2200*mb, 2000*mb)
	p.wantRoom("with a higher limit", p.check(time.Second), 1240)
	if got := p.Status().Limit; got != 2200*mb {
		t.Errorf("the status has a limit of %d", got)
	}
}

// A full node allocates little, so only forced collections show that memory is free again.
func TestFullNodeRecovers(t *testing.T) {
	p := newProcess(t, 800, 130)
	p.wantRoom("full", p.Status(), -10)
	p.other, p.garbage = 100, 30
	p.wantRoom("after clients have left", p.check(gracePeriod), 20)
	p.data += 25
	p.wantRoom("full again", p.check(time.Second), -5)
	p.data, p.other = p.data-15, p.other+15
	p.wantRoom("after deletes that freed no page", p.check(time.Second), 10)
	if log := p.log.String(); strings.Count(log, "this node is short of memory") != 2 || strings.Count(log, "no longer short") != 1 {
		t.Errorf("the log is:\n%s", log)
	}
}

func TestForcedCollectionsPause(t *testing.T) {
	p := newProcess(t, 900, 50)
	for i := range 100 {
		p.data--
		p.other++
		p.Check(p.now.Add(time.Duration(i) * minCollectPause / 100))
	}
	if p.forced != 1 {
		t.Errorf("%d forced collections, want 1", p.forced)
	}
}

func TestSnapshotHurriesAndThenSlowsWrites(t *testing.T) {
	p := newProcess(t, 700, 100)
	p.snapshotting = true
	for _, tt := range []struct {
		retained int64
		hurry    bool
		rate     int64
	}{{0, false, 0}, {20, false, 0}, {40, true, 0}, {75, true, 15 * mb}, {30, true, 30 * mb}, {119, true, minWriteRate}} {
		p.other = 100 + tt.retained
		if s := p.cycle(); s.Hurry != tt.hurry || s.Own.WriteRate != tt.rate || s.Cluster.WriteRate != tt.rate {
			t.Errorf("%d MB retained: got %+v, want hurry %v and rate %d", tt.retained, s, tt.hurry, tt.rate)
		}
	}
	p.snapshotting, p.other, p.garbage = false, 100, 119
	s := p.check(time.Second)
	if p.wantRoom("after the snapshot", s, 120); s.Hurry || s.Cluster.WriteRate != 0 {
		t.Errorf("after the snapshot: %+v", s)
	}
}

// The runtime's next cycle might find that a snapshot has already taken all the room.
func TestSnapshotIsMeasuredEarly(t *testing.T) {
	p := newProcess(t, 700, 100)
	p.snapshotting = true
	p.check(time.Second)
	p.other += 50
	p.wantRoom("with less than half the room allocated", p.check(time.Second), 120)
	p.other += 20
	p.wantRoom("with more than half", p.check(time.Second), 50)
}

func TestShedding(t *testing.T) {
	for _, tt := range []struct {
		name          string
		data, growth  int64
		snapshotting  bool
		early, waited []string // what gives way at once, and after the grace period
	}{
		{"enough room", 700, 100, true, nil, nil},
		{"full of buffers", 700, 130, false, nil, []string{"clients"}},
		{"critical with buffers", 700, 180, false, []string{"clients"}, []string{"clients"}},
		{"full with a snapshot", 700, 130, true, nil, []string{"clients", "transfers"}},
		{"critical with a snapshot", 700, 180, true, []string{"clients", "transfers", "snapshots"}, []string{"clients", "transfers", "snapshots"}},
		{"critical with only the buffers of a snapshot", 860, 15, true, []string{"clients", "transfers"}, []string{"clients", "transfers"}},
		{"too much data to be helped by abandoning a snapshot", 880, 5, true, []string{"clients"}, []string{"clients"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := newProcess(t, tt.data, 100)
			p.snapshotting = tt.snapshotting
			p.cycle()
			p.other, p.sheds = p.other+tt.growth, nil
			if p.cycle(); !slices.Equal(p.sheds, tt.early) {
				t.Errorf("at once: got %v, want %v", p.sheds, tt.early)
			}
			p.sheds = nil
			if p.check(gracePeriod); !slices.Equal(p.sheds, tt.waited) {
				t.Errorf("after the grace period: got %v, want %v", p.sheds, tt.waited)
			}
		})
	}
}

func TestPeersLimitTheCluster(t *testing.T) {
	p := newProcess(t, 500, 100)
	p.peers = api.MemoryLimits{Capacity: 900 * mb, Definitions: 1, Member: "n2", WriteRate: 7, CacheSize: 300 * mb}
	if got, want := p.cycle().Cluster, (api.MemoryLimits{Capacity: 820 * mb, Definitions: 1, WriteRate: 7, CacheSize: 300 * mb}); got != want {
		t.Errorf("with a larger peer: got %+v, want %+v", got, want)
	}
	p.peers.Capacity = 400 * mb
	if s := p.cycle(); s.Cluster != p.peers || s.Own.Room != 320*mb {
		t.Errorf("with a full peer: got %+v", s)
	}
	if log := p.log.String(); !strings.Contains(log, "member=n2") {
		t.Errorf("the log is %q", log)
	}
}

func TestRequests(t *testing.T) {
	for data, want := range map[int64]int64{70: 200 * mb, 770: 25 * mb, 900: 10 * mb} {
		if got := newProcess(t, data, 100).Status().Requests; got != want {
			t.Errorf("with %d MB of data: got %d, want %d", data, got, want)
		}
	}
}

func TestRequestsFollowFreeMemoryWithoutACap(t *testing.T) {
	p := newProcess(t, 70, 100)
	p.cfg.Usable = 100_000 * mb
	if got := p.cycle().Requests; got < 20_000*mb {
		t.Errorf("got %d bytes of 100 GB", got)
	}
}

// Requests that wait for memory allocate nothing, so the runtime would not notice that the earlier ones have finished.
func TestFinishedRequestsRaiseTheLimit(t *testing.T) {
	p := newProcess(t, 70, 500)
	var released int64
	p.cfg.ReleasedRequests = func() int64 { return released }
	p.other, p.garbage, released = 100, 400, 100*mb
	p.check(time.Second)
	if got := p.check(time.Second).Requests; got != 200*mb || p.forced != 1 {
		t.Errorf("got %d bytes after %d collections, want 200 MB after one", got, p.forced)
	}
}

func TestRequestsCannotUseHoles(t *testing.T) {
	p := newProcess(t, 470, 100)
	for holes, want := range map[int64]int64{60: 100, 260: 50, 500: 10} {
		if p.holes = holes; p.cycle().Requests != want*mb {
			t.Errorf("with %d MB of holes: got %d, want %d MB", holes, p.Status().Requests, want)
		}
	}
}

func TestRunChecksMoreOftenNearTheLimit(t *testing.T) {
	for data, want := range map[int64]time.Duration{100: farInterval, 700: nearInterval} {
		ctx, cancel := context.WithCancel(t.Context())
		newProcess(t, data, 100).Run(ctx, func(got time.Duration) <-chan struct{} {
			if cancel(); got != want {
				t.Errorf("with %d MB of data: got %v, want %v", data, got, want)
			}
			return nil
		}, nil)
	}
}

func TestSafeMaxMemory(t *testing.T) {
	for limit, want := range map[int64]int64{64: 0, 256: 102, 512: 307, 1024: 716, 10240: 7168} {
		if got := SafeMaxMemory(limit<<20) >> 20; got != want {
			t.Errorf("SafeMaxMemory(%d MiB) = %d MiB, want %d", limit, got, want)
		}
	}
}

func TestSharedCopiesCount(t *testing.T) {
	p := newProcess(t, 20, 10)
	p.data, p.shared = 950, 930
	if s := p.cycle(); s.Own.Room >= 0 || s.Cluster.Capacity != 920*mb-baseOverhead || s.Own.Critical {
		t.Errorf("got %+v", s)
	}
	if p.check(2 * gracePeriod); p.sheds != nil {
		t.Errorf("shed %v, which frees no copy", p.sheds)
	}
}

func TestRefreshSeesGrowthBetweenChecks(t *testing.T) {
	p := newProcess(t, 1, 10)
	p.data, p.overhead = 500, 500
	if got := p.Refresh(); got.Capacity/mb != 453 || got.CacheSize/mb != 433 {
		t.Errorf("got %+v", got)
	}
}

// The process starts with 800 MB of data, and would evict at 867 MB.
func TestCacheSize(t *testing.T) {
	for _, tt := range []struct {
		holder        string
		change        func(*process)
		early, waited int64 // after shedding has not helped, and much later
	}{
		{"data_overhead=150000000", func(p *process) { p.other, p.overhead = 160, 150 }, 730, 730},
		{"client_buffers=150000000", func(p *process) { p.other, p.clients = 160, 150 }, 867, 867},
		{"client_buffers=140000000", func(p *process) { p.heap.Runtime, p.heap.Stacks = 140*mb, 140*mb }, 867, 867},
		{"snapshots=150000000", func(p *process) { p.snapshotting = true; p.cycle(); p.other = 160 }, 867, 867},
		{"fragmentation=200000000", func(p *process) { p.holes = 200 }, 790, 790},
		{"other=160000000", func(p *process) { p.other = 160 }, 867, 720},
		{"other=950000000", func(p *process) { p.data, p.other = 0, 950 }, 867, 867}, // loading
	} {
		p := newProcess(t, 800, 10)
		tt.change(p)
		p.cycle()
		p.check(gracePeriod)
		early := p.cycle().Own.CacheSize / mb
		p.check(unexplainedDelay)
		if waited := p.cycle().Own.CacheSize / mb; early != tt.early || waited != tt.waited {
			t.Errorf("%s: got %d and then %d MB, want %d and %d", tt.holder, early, waited, tt.early, tt.waited)
		}
		if !strings.Contains(p.log.String(), tt.holder) {
			t.Errorf("the log lacks %s: %s", tt.holder, &p.log)
		}
		p.other, p.overhead, p.clients, p.holes = 10, 0, 0, 0
		if got := p.cycle().Own.CacheSize / mb; got != 867 {
			t.Errorf("%s: got %d MB after the shortage, want 867", tt.holder, got)
		}
	}
}

func TestCacheOfManyObjectsLeavesHeadroom(t *testing.T) {
	p := newProcess(t, 590, 10)
	p.objects = 10_000_000
	if own := p.cycle().Own; own.CacheSize/mb != 758 || own.MaxData/mb != 907 {
		t.Errorf("got %+v", own)
	}
}

func TestSnapshotIsNotAbandonedForItsGarbage(t *testing.T) {
	p := newProcess(t, 820, 100)
	p.snapshotting = true
	p.cycle()
	p.other, p.heap.Allocs = 160, 60*mb
	if p.cycle(); slices.Contains(p.sheds, "snapshots") {
		t.Error("abandoned for memory that may be garbage")
	}
	if p.cycle(); !slices.Contains(p.sheds, "snapshots") {
		t.Error("not abandoned for memory that has survived a whole collection")
	}
}

// Five million keys need 80 MB of statistics, whether or not the table has grown yet.
func TestAccessStatsAreReserved(t *testing.T) {
	for stats, want := range map[int64]int64{0: 787, 64: 787, 128: 739} {
		p := newProcess(t, 700, 10+stats)
		p.keys, p.stats = 5_000_000, stats
		if got := p.cycle().Own.CacheSize / mb; got != want || p.Free() != (210-stats)*mb || p.unaccounted() != 10*mb-baseOverhead {
			t.Errorf("table of %d MB: cache size %d MB, want %d; %d bytes free, %d unaccounted", stats, got, want, p.Free(), p.unaccounted())
		}
	}
}

// Writes must be refused before the indexes that they enlarge reach their own limit.
// Otherwise a bulk load that outruns the indexer would be accepted, and its index then discarded.
func TestPendingIndexGrowthLimitsTheData(t *testing.T) {
	p := newProcess(t, 300, 210)
	p.search = 200
	current, limit := p.cycle().Own.MaxData, p.SearchLimit()
	p.search, p.searchPending = 100, 100
	if got := p.cycle().Own.MaxData; got != current || p.SearchLimit() != limit {
		t.Errorf("with half of the index pending, data and indexes may take %d and %d bytes, want %d and %d", got, p.SearchLimit(), current, limit)
	}
}

func TestSearchIndexesGrowWithTheData(t *testing.T) {
	p := newProcess(t, 80, 810)
	p.search = 800
	s := p.cycle()
	growth := 10 * (s.Own.MaxData - 80*mb)
	if growth <= 0 || 800*mb+growth > p.SearchLimit() {
		t.Errorf("the indexes may grow by %d MB, and have a limit of %d MB", growth/mb, p.SearchLimit()/mb)
	}
	if got := p.SearchCapacity() / mb; got < 826 || got > 828 || s.Usage.Search != 800*mb {
		t.Errorf("the capacity for indexes is %d MB, want 828; usage %+v", got, s.Usage)
	}
}

// Output queues can grow by most of the free memory between two collections.
func TestClientBuffersCountBeforeACollection(t *testing.T) {
	p := newProcess(t, 100, 50)
	before := p.check(time.Second).Used
	p.other, p.clients = p.other+300, 300
	if got := p.check(time.Second).Used; got != before+300*mb || p.forced != 0 {
		t.Errorf("got %d MB in use after %d collections, want %d after none", got/mb, p.forced, before/mb+300)
	}
}

func TestBacklogIsSetAsideBeforeItGrows(t *testing.T) {
	p := newProcess(t, 100, 20)
	want := p.Status().Own.MaxData - 50*mb
	for _, used := range []int64{0, 10 * mb, 50 * mb} {
		p.cfg.Holders = func() Holders { return Holders{Backlog: used, BacklogSize: 50 * mb} }
		g := LoadGuard{
			Limit: func() (int64, int64) { return p.cfg.Limit, p.cfg.Usable }, Measure: p.cfg.Measure,
			Backlog: func() (int64, int64) { return used, 50 * mb },
		}
		if got := p.cycle().Own.MaxData; got != want || !g.Holds(want) || g.Holds(want+mb) {
			t.Errorf("with a backlog of %d bytes, the node accepts %d bytes; want it to accept and load %d", used, got, want)
		}
	}
}
