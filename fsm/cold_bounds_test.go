package fsm

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/evict"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/machine/budget"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/search/ddl"
	"github.com/raftkv/raftkv/fsm/shard"
)

// watchedFiles calls beforeRead, if it is set, before each read of a single value.
type watchedFiles struct {
	ColdFiles
	beforeRead *atomic.Pointer[func()]
}

func (f watchedFiles) Read(ref ColdRef) ([]byte, error) {
	if fn := f.beforeRead.Load(); fn != nil {
		(*fn)()
	}
	return f.ColdFiles.Read(ref)
}

// newWatchedRig returns a rig with tiering, and a function that sets what happens before each read from its disk.
func newWatchedRig(t *testing.T) (_ *rig, onRead func(func())) {
	var beforeRead atomic.Pointer[func()]
	m, tiering := New(), new(memoryStore).tiering(t)
	newFiles := tiering.NewFiles
	tiering.NewFiles = func() ColdFiles { return watchedFiles{newFiles(), &beforeRead} }
	m.SetTiering(tiering)
	return initCold(t, m), func(fn func()) { beforeRead.Store(&fn) }
}

// fillForSort stores the list ids, and for each of its members a short string, a long string and a hash.
func fillForSort(r *rig, n int) {
	for i := range n {
		r.do(fmt.Sprint("RPUSH ids ", i), fmt.Sprintf("SET s%d %0200d", i, i), fmt.Sprintf("SET long%d %070000d", i, i), fmt.Sprintf("HSET h%d f %d pad %0200d", i, i, 0))
	}
	spillAll(r.m)
}

// lockedReads makes the rig count the reads from disk, and those that happen while the Machine's lock is held.
func lockedReads(r *rig, onRead func(func())) (all, locked *atomic.Int64) {
	all, locked = new(atomic.Int64), new(atomic.Int64)
	turn := make(chan struct{}, 1) // parallel reads would find each other's TryLock
	onRead(func() {
		turn <- struct{}{}
		defer func() { <-turn }()
		if all.Add(1); r.m.mu.TryLock() {
			r.m.mu.Unlock()
		} else {
			locked.Add(1)
		}
	})
	return all, locked
}

func TestNoDiskReadsUnderTheLock(t *testing.T) {
	do := func(lines ...string) func(*rig) { return func(r *rig) { r.do(lines...) } }
	for name, tt := range map[string]struct {
		run   func(*rig)
		reads bool
	}{
		"SORT":     {do("SORT ids BY h*->f GET s* STORE sorted"), true},
		"RENAMENX": {do("RENAMENX s1 new", "RENAMENX h1 other"), true},
		"MOVE":     {do("MOVE s1 1", "MOVE h1 1"), true},
		"COPY":     {do("COPY s1 new", "COPY h1 other", "RENAME s2 third"), true},
		"transaction": {func(r *rig) {
			r.apply(entry.Proposal{Atomic: true, Commands: writes("SET s1 v", "DEL s2", "HSET h1 f v", "EXPIRE s3 100")})
		}, true},
		"estimate of a reply":     {func(r *rig) { r.m.ReplySize(0, words("HGETALL h1")) }, true},
		"estimate of SET's reply": {func(r *rig) { r.m.ReplySize(0, words("SET long1 v")) }, false},
		"estimate of growth":      {func(r *rig) { r.m.Growth(0, words("SORT ids GET s* STORE sorted")) }, true},
		"expiry": {func(r *rig) {
			r.do("PEXPIRE s1 1", "PEXPIRE long1 1", "PEXPIRE h1 1")
			r.now += 10
			r.do("SET other v")
		}, false},
		"eviction": {func(r *rig) {
			r.apply(evict.Proposal([]evict.Victim{r.victim(0, "s1"), r.victim(0, "long1"), r.victim(0, "h1")}))
		}, false},
		"KEYS and SCAN": {func(r *rig) { _, _ = r.read(r.now, "KEYS *", "SCAN 0 COUNT 1000 TYPE hash", "RANDOMKEY") }, false},
		"slot move": {func(r *rig) {
			s := r.m.ExportKeys(shard.All())
			defer s.Close()
			for payload := []byte{0}; len(payload) > 0; {
				payload, _ = s.Next(1 << 20)
			}
		}, true},
	} {
		r, onRead := newWatchedRig(t)
		fillForSort(r, 20)
		observe(r) // the change feed and notifications must not need values either
		all, locked := lockedReads(r, onRead)
		if tt.run(r); locked.Load() != 0 || tt.reads != (all.Load() > 0) {
			t.Errorf("%s: %d reads from disk, %d of them under the lock", name, all.Load(), locked.Load())
		}
	}
}

func TestHungDiskReadDelaysOnlyItsClient(t *testing.T) {
	read := func(line string) func(*Machine) {
		return func(m *Machine) { _, _ = (&rig{m: m}).read(start, line) }
	}
	for name, slow := range map[string]func(*Machine){
		"MGET": read("MGET s1 s2 long3"), "SORT_RO": read("SORT_RO ids BY h*->f GET s*"),
		"a search's view": func(m *Machine) {
			state := m.PinState(nil)
			defer state.Close()
			e, _ := state.Keys.View(0, keyspace.Instant{}).Peek([]byte("h1"))
			e.Value()
		},
	} {
		r, onRead := newWatchedRig(t)
		fillForSort(r, 20)
		hung, resume, done := make(chan struct{}, 1000), make(chan struct{}), make(chan struct{})
		onRead(func() {
			hung <- struct{}{}
			<-resume
		})
		go func() {
			defer close(done)
			slow(r.m)
		}()
		<-hung
		r.want("a write during "+name, r.do("SET hot v", "DEL s5"), "+OK :1")
		got, _ := r.read(r.now, "GET hot")
		r.want("a read during "+name, got, "$1 v")
		close(resume)
		<-done
	}
}

// An entry of small commands must not bring back more cold values than the memory holds.
func TestEntryPaysForColdValues(t *testing.T) {
	const keys, size = 40, 100_000
	r, _ := newColdRig(t)
	fillCold(r, keys, size)
	var distinct, same []string
	for i := range keys {
		distinct, same = append(distinct, fmt.Sprintf("SETRANGE k%d 0 x", i)), append(same, "SETRANGE k0 0 x")
	}
	limits := entry.Limits{Steps: 10 * size / 4}
	if _, cut := r.within(limits, entry.Proposal{Commands: writes(distinct...)}); !cut.Set || cut.Command > 10 {
		t.Errorf("different keys: the entry ended at %+v, want after at most 10 commands", cut)
	}
	if _, cut := r.within(limits, entry.Proposal{Commands: writes(same...)}); cut.Set {
		t.Errorf("one key: the entry ended at %+v", cut)
	}
}

func TestSortLimitsColdLookups(t *testing.T) {
	r, _ := newColdRig(t)
	r.do(fmt.Sprintf("HSET h f 1 pad %0900000d", 0), "RPUSH ids"+strings.Repeat(" h", 1000))
	if got := r.do("SORT ids BY *->f STORE sorted", "EXISTS sorted"); !strings.HasPrefix(got, "-ERR BY and GET name too many values") || !strings.HasSuffix(got, ":0") {
		t.Errorf("SORT: got %q", got)
	}
	got, _ := r.read(r.now, "SORT_RO ids BY *->f LIMIT 0 1")
	r.want("SORT_RO", got, "*1 $1 h")
}

func TestColdDataIsNoShortageOfMemory(t *testing.T) {
	r, _ := newColdRig(t)
	fillCold(r, 100, 10_000)
	size := r.m.Bytes()
	for _, tt := range []struct {
		version uint16
		cold    int64
		want    bool
	}{{feature.ColdValues, 0, true}, {feature.ColdValues, size - 10_000, false}, {feature.ColdValues - 1, size - 10_000, true}} {
		sent := &entry.Batch{Version: tt.version, Budget: entry.Limits{Steps: 1, Capacity: size + 100_000, Cold: tt.cold}}
		logged, err := entry.Decode(entry.Append(nil, sent))
		if err != nil {
			t.Fatal(err)
		}
		for _, batch := range []entry.Batch{*sent, {Version: logged.Version, Budget: logged.Budget}} {
			if usage := budget.New(&batch, r.m.keys, r.now, false); usage.ShortOfMemory() != tt.want {
				t.Errorf("version %d with %+v: short of memory is not %v", tt.version, batch.Budget, tt.want)
			}
		}
	}
}

func TestPinnedBytes(t *testing.T) {
	r := newRig(t)
	r.do(fmt.Sprintf("SET huge %02000000d", 0))
	for i := range 1000 {
		r.do(fmt.Sprintf("SET k%d %04000d", i, i))
	}
	if got := r.m.PinnedBytes(); got < 2_000_000 || got > 2_200_000 {
		t.Errorf("got %d of %d bytes, want the long string and the keys", got, r.m.Bytes())
	}
}

func TestDropReadsFewColdDocumentsPerStride(t *testing.T) {
	const documents = 1500
	r, onRead := newWatchedRig(t)
	for i := range documents {
		r.do(fmt.Sprintf(`JSON.SET d:%d $ {"n":1,"pad":"%0200d"}`, i, i))
	}
	spillAll(r.m)
	r.do("FT.CREATE i ON JSON PREFIX 1 d: SCHEMA $.n AS n NUMERIC")
	r.runArgs(ddl.BeginDrop(r.m.Catalog().Get("i")))
	d, _ := r.m.Catalog().Dropping("i")
	all, _ := lockedReads(r, onRead)
	if r.runArgs(ddl.DelDocs(d, 0)); all.Load() == 0 || all.Load() > 500 {
		t.Errorf("a stride read %d documents from disk", all.Load())
	}
}
