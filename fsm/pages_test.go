package fsm

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// comparePages returns the number of entries that began with cold pages.
func comparePages(t *testing.T, seed uint64, lines []string) (paged int) {
	g, hot := newGenerator(seed), newRig(t)
	cold, store := newColdRig(t)
	hot.system(allowCold)
	cold.m.tiering.PageSize = []int{64, 1 << 10, 16 << 10}[seed%3]
	for _, r := range []*rig{cold, hot} {
		r.set("stream-node-max-entries", int64(2+seed%5*7))
	}
	var kept []keptSnapshot
	for range 120 {
		p := g.pagedUnitOf(lines)
		b := entry.Batch{Version: feature.Newest, ID: g.Uint64(), Now: start, Budget: hot.withRoom(4 << 20)}
		apply := func(r *rig) string {
			w := resp.NewWriter(2, nil)
			r.index, b.Proposals = r.index+1, []entry.Proposal{{Atomic: p.Atomic, Commands: slices.Clone(p.Commands)}}
			r.m.Apply(Position{Index: r.index, Term: 1}, &b, []*resp.Writer{w})
			return short(w)
		}
		if cold.m.keys.PagedBytes() > 0 {
			paged++
		}
		if reply, want := apply(cold), apply(hot); reply != want {
			t.Fatalf("seed %d: %.2000s\n got %.500q\nwant %.500q", seed, commandLines(p), reply, want)
		}
		if cold.m.usageHash != hot.m.usageHash || cold.m.Bytes() != hot.m.Bytes() {
			t.Fatalf("seed %d: the costs or sizes differ after %.2000s", seed, commandLines(p))
		}
		for range g.IntN(6) { // passes also span entries
			cold.m.spiller.Step()
		}
		switch g.IntN(30) {
		case 0:
			kept = append(kept, keptSnapshot{cold.m.Snapshot(), stream(t, hot.m)})
		case 1:
			reclaimAll(cold.m)
		case 2:
			cold.m.Replace(restartFollower(t, hot.m, cold.m))
		case 3:
			if err := restartFromThin(t, cold.m, store, stream(t, hot.m)); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		case 4: // later entries change the pages that a restart has only found summaries of
			if thin := writeThin(t, cold.m); isThin(thin) {
				if err := cold.m.RestoreThin(bytes.NewReader(thin), thinDir); err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
			}
		}
	}
	for _, k := range kept {
		k.check(t, func() {})
	}
	if !bytes.Equal(stream(t, cold.m), stream(t, hot.m)) {
		t.Fatalf("seed %d: the final states differ", seed)
	}
	if err := deleteAll(cold, start); err != nil {
		t.Fatalf("seed %d: %v", seed, err)
	}
	return paged
}

// A longValue is the commands for one type. An item takes about 1 KB.
type longValue struct {
	name   string
	add    func(key string, i int) string
	trim   func(keep, last int) []string // removes the oldest items of the key q
	change string                        // changes or deletes the item %d
}

var padding = strings.Repeat("x", 1000)

var longValues = []longValue{
	{
		name:   "list",
		add:    func(key string, i int) string { return fmt.Sprintf("RPUSH %s %d%s", key, i, padding) },
		trim:   func(keep, _ int) []string { return []string{fmt.Sprintf("LTRIM q %d -1", -keep)} },
		change: "LSET q %d new",
	},
	{
		name:   "stream",
		add:    func(key string, i int) string { return fmt.Sprintf("XADD %s %d-1 f %s", key, i, padding) },
		trim:   func(keep, _ int) []string { return []string{fmt.Sprint("XTRIM q MAXLEN ", keep)} },
		change: "XDEL q %d-1",
	},
	{
		name: "series",
		add: func(key string, i int) string {
			line := []byte("TS.MADD")
			for j := range int64(56) { // neither times nor values compress
				line = fmt.Appendf(line, " %s %d %d", key, int64(i)*1e12+j/2*3e10+j%2, (int64(i)+j)*0x1e3779b97f4a7c15>>10)
			}
			if i == 0 {
				return fmt.Sprintf("TS.CREATE %s DUPLICATE_POLICY LAST", key)
			}
			return string(line)
		},
		trim:   func(keep, last int) []string { return []string{fmt.Sprint("TS.DEL q 0 ", int64(last-keep)*1e12)} },
		change: "TS.ADD q %d000000000001 7",
	},
}

const pagedBudget = 256 << 10

// eachOf runs a test with a key q of the given number of items, which were added under a small budget.
func eachOf(t *testing.T, values []longValue, items int, test func(t *testing.T, v longValue, r *rig, store *memoryStore)) {
	for _, v := range values {
		t.Run(v.name, func(t *testing.T) {
			r, store := newColdRig(t)
			r.m.tiering.Budget = pagedBudget
			for i := range items {
				if r.do(v.add("q", i)); r.m.HotBytes() > 2*pagedBudget {
					t.Fatalf("%d bytes in memory after %d items", r.m.HotBytes(), i)
				}
			}
			if s := r.m.TieringStats(); store.readCount() != 0 || s.Keys != 1 || s.Bytes < int64(items)*700 {
				t.Fatalf("after %d reads, got %+v", store.readCount(), s)
			}
			test(t, v, r, store)
		})
	}
}

func TestSnapshotsOfLongValues(t *testing.T) {
	eachOf(t, longValues, 3000, func(t *testing.T, _ longValue, r *rig, store *memoryStore) {
		if thin := writeThin(t, r.m); len(thin) > 2*pagedBudget || store.readCount() != 0 {
			t.Errorf("the thin snapshot has %d bytes, and has read %d pages", len(thin), store.readCount())
		}
		if err := restartFromThin(t, r.m, store, stream(t, r.m)); err != nil {
			t.Error(err)
		}
		loaded := r.m.NewEmpty()
		if err := loaded.Restore(bytes.NewReader(stream(t, r.m))); err != nil || loaded.HotBytes() > 2*pagedBudget || loaded.Digest() != r.m.Digest() {
			t.Errorf("a restored Machine has %d bytes in memory, or differs: %v", loaded.HotBytes(), err)
		}
	})
}

func TestRemovingColdPagesReadsOnlyTheEdge(t *testing.T) {
	const items, edge = 3000, 8 // two cuts, and the pages that are prefetched
	eachOf(t, longValues, items, func(t *testing.T, v longValue, r *rig, store *memoryStore) {
		r.do("COPY q copy", "RENAME copy other", "EXPIRE other 100", "DEL other")
		r.apply(entry.Proposal{Atomic: true, Commands: writes(v.trim(2000, items)...)})
		r.do(v.trim(500, items)...)
		if got := store.readCount(); got > 2*edge {
			t.Errorf("%d reads", got)
		}
		reclaimAll(r.m)
		if files := r.m.TieringStats().FileBytes; files > 2*r.m.Bytes() {
			t.Errorf("the files have %d bytes for %d of data", files, r.m.Bytes())
		}
		if err := deleteAll(r, start); err != nil {
			t.Error(err)
		}
	})
}

// An entry that changes every page must not keep them all in memory, and the old pages must be compacted away.
func TestScatteredChangesStayCold(t *testing.T) {
	const items = 3000
	eachOf(t, longValues, items, func(t *testing.T, v longValue, r *rig, _ *memoryStore) {
		r.m.tiering.PageSize = 4 << 10 // an entry may thaw 128 such pages
		hot := &rig{t: t, m: r.copy(), index: r.index, now: r.now}
		kept := keptSnapshot{r.m.Snapshot(), stream(t, hot.m)}
		var lines []string
		for i := 1; i < items; i += 20 {
			lines = append(lines, fmt.Sprintf(v.change, i))
		}
		r.do(lines...)
		if hot.do(lines...); r.m.HotBytes() > 4*pagedBudget {
			t.Errorf("%d bytes are in memory", r.m.HotBytes())
		}
		reclaimAll(r.m)
		kept.check(t, func() {}) // it still has its pages
		kept = keptSnapshot{}
		reclaimAll(r.m)
		if files := r.m.TieringStats().FileBytes; files > r.m.Bytes()*3/2 || r.m.Digest() != hot.m.Digest() {
			t.Errorf("the files have %d bytes for %d of data, or the state differs", files, r.m.Bytes())
		}
	})
}

func TestPagesAreCompacted(t *testing.T) {
	r, _ := newColdRig(t)
	r.m.tiering.Budget = pagedBudget
	for i := range 4000 {
		r.do(longValues[1].add(fmt.Sprint("q", i%4), i+1))
	}
	want, _ := r.read(start, "XRANGE q0 - +")
	r.do("DEL q1 q2 q3")
	reclaimAll(r.m)
	if got, _ := r.read(start, "XRANGE q0 - +"); got != want || r.m.TieringStats().FileBytes > 2*r.m.Bytes() {
		t.Errorf("the files have %d bytes for %d of data, or the stream differs", r.m.TieringStats().FileBytes, r.m.Bytes())
	}
}

// Once a consumer has begun, each page is in the cache before Apply needs it.
func TestConsumersFindPagesPrefetched(t *testing.T) {
	const items = 2000
	consume := map[string]string{"list": "LPOP q 5", "stream": "XREADGROUP GROUP g c COUNT 5 NOACK STREAMS q >"}
	eachOf(t, longValues[:2], items, func(t *testing.T, v longValue, r *rig, store *memoryStore) {
		r.do("XGROUP CREATE q g 0")
		idle := runtime.NumGoroutine()
		for i := range items/5 - 1 {
			if i == 1 {
				store.watchApply = true
			}
			if reply := r.do(consume[v.name]); len(reply) < 5000 {
				t.Fatalf("got %q", reply)
			}
			for runtime.NumGoroutine() > idle {
				runtime.Gosched()
			}
		}
		if store.readsInApply != 0 || store.readCount() < 40 {
			t.Errorf("%d of %d reads were in Apply", store.readsInApply, store.readCount())
		}
	})
}

func TestPagesStayInMemoryOnAFullDisk(t *testing.T) {
	r, store := newColdRig(t)
	hot := newRig(t)
	hot.system(allowCold)
	store.full = true
	for i := range 2000 {
		r.do(longValues[1].add("q", i))
		hot.do(longValues[1].add("q", i))
	}
	if s := r.m.TieringStats(); s.Bytes > 1<<20 || s.Err == nil || r.m.Digest() != hot.m.Digest() {
		t.Errorf("got %+v, or the state differs", s)
	}
}

// A node may have loaded pages before the cluster charges for them.
func TestPagesWithoutTheSetting(t *testing.T) {
	for _, v := range longValues {
		hot := newRig(t)
		for i := range 200 {
			hot.do(v.add("q", i))
		}
		m, _ := tiered(t)
		if err := m.Restore(bytes.NewReader(stream(t, hot.m))); err != nil || m.ColdBytes() == 0 || m.Setting(system.ColdValues) != 0 {
			t.Fatalf("%s: %d cold bytes: %v", v.name, m.ColdBytes(), err)
		}
		r := &rig{t: t, m: m, index: hot.index, now: hot.now}
		hot.m.usageHash = m.usageHash
		for _, each := range []*rig{r, hot} {
			each.apply(entry.Proposal{Atomic: true, Commands: writes(append(v.trim(100, 200), fmt.Sprintf(v.change, 150))...)})
		}
		if m.usageHash != hot.m.usageHash || m.Digest() != hot.m.Digest() {
			t.Errorf("%s: the costs or the states differ", v.name)
		}
	}
}

// The edits of a slot move are right whichever pages are cold in the base, the source and the target.
func TestRandomEditsOfColdPagesMove(t *testing.T) {
	for seed := range uint64(tier.Size(6, 120)) {
		g, r := newGenerator(seed), newMoveRig(t)
		from, to := r.groups[0], r.groups[1]
		for _, each := range r.groups[:2] {
			each.m.SetTiering((&memoryStore{pageSize: 64 << g.IntN(8)}).tiering(t))
			each.system(allowCold, system.SettingsSet(system.Value{Name: "stream-node-max-entries", N: int64(2 + seed%5*7)}))
		}
		edit := func(units int) {
			for range units {
				from.apply(entry.Proposal{Commands: g.pagedCommands(pagedLines[seed%3])})
				for range g.IntN(4) {
					r.groups[g.IntN(2)].m.spiller.Step()
				}
			}
		}
		edit(60)
		move := from.open(to, shard.Range{Last: resp.Slots - 1})
		for range 15 {
			move.catchUp()
			edit(1 + g.IntN(12))
		}
		var dumps []string
		for _, key := range from.keyNames(0) {
			dumps = append(dumps, "DEBUG DIGEST-VALUE "+key, "MEMORY USAGE "+key, "XINFO STREAM "+key+" FULL COUNT 0")
		}
		want := from.read(0, dumps...)
		if move.finish(); to.read(0, dumps...) != want {
			t.Fatalf("seed %d: the values differ", seed)
		}
		to.restart()
	}
}

// An entry pays for the ends of a queue once, but for each use of its middle.
func TestPricesOfPagedValues(t *testing.T) {
	r := newRig(t)
	r.system(allowCold)
	for i := range 1500 {
		r.do(longValues[0].add("q", i), longValues[1].add("s", i))
	}
	limits := r.withRoom(1 << 30)
	limits.Steps = 100_000
	for line, fits := range map[string]bool{"RPUSH q x": true, "LPOP q": true, "XADD s * f v": true, "LSET q 9 x": false} {
		if _, cut := r.within(limits, entry.Proposal{Commands: writes(slices.Repeat([]string{line}, 120)...)}); cut.Set == fits {
			t.Errorf("%s: the entry ended at %+v", line, cut)
		}
	}
}

// A node that is short of memory rejects writes, so it must spill without waiting for them to fill the budget.
func TestShortageSpillsBelowTheBudget(t *testing.T) {
	const budget = 1 << 20
	for _, v := range longValues {
		r, _ := newColdRig(t)
		r.m.tiering.Budget = budget
		for i := 0; r.m.HotBytes() < budget*3/4; i++ {
			r.do(v.add("q", i))
		}
		for _, short := range []bool{false, true} {
			for r.m.spiller.SetShort(short); r.m.spiller.Step(); {
			}
			if got := r.m.HotBytes(); (got <= budget/2) != short {
				t.Errorf("%s, short %v: %d bytes are in memory", v.name, short, got)
			}
		}
	}
}

// An element of 4 KiB has a page to itself, of which a third stays unused.
func TestFootprintOfPartlyColdList(t *testing.T) {
	r, _ := newColdRig(t)
	r.m.tiering.Budget = 4 << 20
	for r.m.ColdBytes() == 0 || r.m.HotBytes() < 3<<20 {
		r.do("RPUSH q " + strings.Repeat("x", 4096))
	}
	if hot, f := r.m.Footprint(); f.Bytes < hot*5/4 || f.Bytes > hot*3/2 {
		t.Errorf("got a footprint of %d for %d bytes in memory, want about a third more", f.Bytes, hot)
	}
}

// A snapshot makes the spiller work on a copy of the value. The original must go with the snapshot.
func TestSpilledPagesLeaveTheHeap(t *testing.T) {
	const items = 16000
	for _, v := range longValues[:2] {
		before := heapAfterGC()
		r, _ := newColdRig(t)
		r.m.tiering.Budget = 1 << 30
		for i := range items {
			r.do(v.add("q", i))
		}
		func() {
			defer r.m.Snapshot().Release()
			r.m.tiering.Budget = pagedBudget
			spillAll(r.m)
		}()
		// The rig's cold files are in the heap too, so one copy remains.
		if got, size := heapAfterGC()-before, items*int64(len(padding)); got > size*3/2 {
			t.Errorf("%s: the heap grew by %d bytes, want about %d", v.name, got, size)
		}
		runtime.KeepAlive(r)
	}
}
