package fsm

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/rdb/rdbfile"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// newScratchRig returns a rig whose Machine is a tool's, and keeps as little as possible in memory.
func newScratchRig(t *testing.T, version uint64) (*rig, *memoryStore) {
	store := new(memoryStore)
	return newRigOf(t, NewScratch(store.tiering(t)), version), store
}

func newRigOf(t *testing.T, m *Machine, version uint64) *rig {
	r := &rig{t: t, m: m, now: start}
	r.system(system.ClusterInit("test"), system.ClusterVersion(version))
	return r
}

func TestScratchNeedsNoClusterSetting(t *testing.T) {
	reads := 0
	for seed := range uint64(tier.Size(4, 24)) {
		version := feature.Newest - seed%2
		tool, store := newScratchRig(t, version)
		if err := compareTiers(seed, observe(tool), observe(newRigOf(t, New(), version)), store); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		reads += store.reads
	}
	if reads < 100 {
		t.Errorf("only %d values were read from disk", reads)
	}
}

func TestScratchPagesNeedNoClusterSetting(t *testing.T) {
	paged := 0
	for seed := range uint64(tier.Size(6, 27)) {
		g, hot := newGenerator(seed), newRig(t)
		tool, _ := newScratchRig(t, feature.Newest)
		tool.m.tiering.PageSize = 64 << (seed / 3 % 3 * 4)
		for range 80 {
			p := g.pagedUnitOf(pagedLines[seed%3])
			for _, r := range []*rig{tool, hot} {
				r.index++
				unit := entry.Proposal{Atomic: p.Atomic, Commands: slices.Clone(p.Commands)}
				b := entry.Batch{Version: feature.Newest, ID: r.index, Now: start, Budget: hot.withRoom(4 << 20), Proposals: []entry.Proposal{unit}}
				r.m.Apply(Position{Index: r.index, Term: 1}, &b, nil)
			}
			if tool.m.usageHash != hot.m.usageHash || tool.m.Bytes() != hot.m.Bytes() {
				t.Fatalf("seed %d: the costs or sizes differ after %.2000s", seed, commandLines(p))
			}
			if spillAll(tool.m); tool.m.keys.PagedBytes() > 0 {
				paged++
			}
		}
		if tool.m.Digest() != hot.m.Digest() {
			t.Fatalf("seed %d: the states differ", seed)
		}
	}
	if paged < 100 {
		t.Errorf("there were cold pages after only %d entries", paged)
	}
}

// scratchPair returns two rigs with the same strings and collections, which are cold in the first.
func scratchPair(t *testing.T) (tool, plain *rig, store *memoryStore) {
	tool, store = newScratchRig(t, feature.Newest)
	plain = newRigOf(t, New(), feature.Newest)
	for _, r := range []*rig{tool, plain} {
		for i := range 300 {
			r.do(fmt.Sprintf("SET k%d %04000d EX 1000", i, i))
			r.do(fmt.Sprintf("HSET h%d field %04000d", i, i))
			r.do(fmt.Sprintf(`JSON.SET j%d $ "%04000d"`, i, i))
		}
	}
	spillAll(tool.m)
	return tool, plain, store
}

func TestRebootstrapSpills(t *testing.T) {
	tool, plain, _ := scratchPair(t)
	for _, r := range []*rig{tool, plain} {
		if err := r.m.Rebootstrap("other", []system.Member{{ID: "n1"}}); err != nil {
			t.Fatal(err)
		}
	}
	if hot, all := tool.m.HotBytes(), tool.m.Bytes(); hot > all/4 {
		t.Errorf("%d of %d bytes are in memory", hot, all)
	}
	if tool.m.Digest() != plain.m.Digest() {
		t.Error("the states differ")
	}
}

func TestPreparingAnRDBFileReadsNoColdValue(t *testing.T) {
	tool, plain, store := scratchPair(t)
	var files [2]bytes.Buffer
	for i, r := range []*rig{tool, plain} {
		before := store.reads
		file, err := r.m.Snapshot().RDB(rdbfile.Options{Content: rdbfile.All})
		if err != nil {
			t.Fatal(err)
		}
		if reads := store.reads - before; reads != 0 || file.Keys() != 900 || file.ModuleKeys() != 300 {
			t.Errorf("%d reads found %d keys, %d of them JSON", reads, file.Keys(), file.ModuleKeys())
		}
		if _, err := file.WriteTo(&files[i]); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(files[0].Bytes(), files[1].Bytes()) {
		t.Error("the files differ")
	}
}

func TestPreparingAnRDBFileReadsNoColdPage(t *testing.T) {
	const entries, edgeLength = 1000, 16378
	r, store := newScratchRig(t, feature.Newest)
	for i := 1; i <= entries; i++ {
		r.do(fmt.Sprintf("XADD plain %d f %01000[1]d", i))
		r.do(fmt.Sprintf("XADD edge %d f %0*d", i, map[bool]int{true: edgeLength, false: 1000}[i == entries/2], i))
	}
	spillAll(r.m)
	before := store.reads
	file, err := r.m.Snapshot().RDB(rdbfile.Options{Content: rdbfile.All})
	if err != nil {
		t.Fatal(err)
	}
	if reads, cold := store.reads-before, r.m.ColdBytes(); reads != 0 || file.EdgeStreams() != 1 || cold < r.m.Bytes()/2 {
		t.Errorf("%d reads of %d cold bytes found %d streams with an edge item", reads, cold, file.EdgeStreams())
	}
}

// A backup has its keys in the order of their slots, so a pass keeps finding values that were written after it began.
func TestMemoryStaysBoundedOnceTheBudgetIsPinned(t *testing.T) {
	const keys, budget = 5000, 12 << 20
	tiering := new(memoryStore).tiering(t)
	tiering.Budget = budget
	r := newRigOf(t, NewScratch(tiering), feature.Newest)
	names := make([]string, keys)
	for i := range names {
		names[i] = fmt.Sprint("key:", i)
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(resp.Slot(a), resp.Slot(b)) })
	r.do(fmt.Sprint("SETRANGE pinned ", budget, " x"))
	value := strings.Repeat("v", 16<<10)
	for i, name := range names {
		r.do("SET " + name + " " + value)
		if hot, limit := r.m.HotBytes(), int64(2*budget); hot > limit {
			t.Fatalf("with %d keys, %d bytes are in memory, want at most %d", i, hot, limit)
		}
	}
}
