package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/raftkv/raftkv/fsm/entry"
)

// fillSortedSets stores sorted sets of about 700 kB, and spills after each.
func fillSortedSets(r *rig, keys int) {
	var members strings.Builder
	for i := range 700 {
		fmt.Fprintf(&members, " %d m%0480d", i, i)
	}
	r.do("ZADD z0" + members.String())
	for i := 1; i < keys; i++ {
		r.do(fmt.Sprintf("COPY z%d z%d", i-1, i))
		spillAll(r.m)
	}
}

func TestWorkingSetLeavesTheDisk(t *testing.T) {
	const budget, keys, used = 30 << 20, 90, 30 // the working set takes 70% of the budget
	member := fmt.Sprintf("m%0480d", 5)
	m, store := New(), new(memoryStore)
	tiering := store.tiering(t)
	tiering.Budget = budget
	m.SetTiering(tiering)
	r := initCold(t, m)
	fillSortedSets(r, keys)
	read := func(i int) { _, _ = r.read(r.now, fmt.Sprintf("ZSCORE z%d %s", i, member)) }
	write := func(i int) { r.do(fmt.Sprintf("ZINCRBY z%d 1 %s", used+i, member)) }
	for _, phase := range []struct {
		name string
		use  func(i int)
	}{{"reads", read}, {"writes", write}, {"reads again", read}} {
		var reads int
		var decoded int64
		for round := range 8 {
			if round == 5 {
				reads, decoded = store.readCount(), tiering.DecodedBytes()
			}
			for i := range used {
				phase.use(i)
				spillAll(m)
				if memory := m.HotBytes() + m.TieringStats().CacheBytes; memory > budget/3*4 {
					t.Fatalf("%s: the hot data and the cache take %d bytes", phase.name, memory)
				}
			}
		}
		if reads, decoded = store.readCount()-reads, tiering.DecodedBytes()-decoded; reads != 0 || decoded != 0 {
			t.Errorf("%s: %d reads from disk and %d decoded bytes after the first rounds", phase.name, reads, decoded)
		}
	}
}

// warmed applies a proposal as its proposer would, and returns its replies and the reads from disk before and in Apply.
func warmed(r *rig, store *memoryStore, p entry.Proposal) (replies string, before, inApply int) {
	spillAll(r.m)
	r.m.keys.Tier().DropCache()
	first := store.readCount()
	defer r.m.Warm(slices.Values([]*entry.Proposal{&p})).Release()
	before, store.watchApply, store.readsInApply = store.readCount()-first, true, 0
	replies = r.apply(p)[0]
	store.mu.Lock() // pages may still be prefetched
	defer store.mu.Unlock()
	store.watchApply = false
	return replies, before, store.readsInApply
}

func TestSearchesOfLongValuesPrecedeApply(t *testing.T) {
	const items, pages, edge = 3000, 90, 3
	const stuck = "XGROUP CREATE q g $; XCLAIM q g c 0 7-1 FORCE JUSTID"
	everyPage := func(format string) string {
		var lines []string
		for i := 0; i < items; i += 10 {
			lines = append(lines, fmt.Sprintf(format, i))
		}
		return strings.Join(lines, "; ")
	}
	for _, tt := range []struct {
		value       int // in longValues
		setup, line string
		want        string
		maxBefore   int // reads
	}{
		{0, "PING", "LREM q 0 2900" + padding, ":1", 2 * pages},
		{0, "PING", "LREM q 1 100" + padding, ":1", 2 * edge},
		{0, "PING", "LREM q -1 absent", ":0", 2 * pages},
		{0, "PING", "LINSERT q BEFORE 2500" + padding + " new", ":3001", 2 * pages},
		{0, everyPage("LSET q %d dup"), "LREM q 0 dup", ":300", 2 * pages},
		{0, everyPage("LSET q %d dup"), "LREM q -290 dup", ":290", 2 * pages},
		{1, "XGROUP CREATE q g $; " + everyPage("XCLAIM q g c 0 %d-1 FORCE JUSTID"), "XTRIM q MAXLEN 400 ACKED", ":2600", 2 * pages},
		{1, "XGROUP CREATE q g $", "XTRIM q MAXLEN 10 ACKED", ":2990", 0},
		{1, "XGROUP CREATE q g 0", "XTRIM q MINID 2990 DELREF", ":2990", 0},
		{1, stuck, "XTRIM q MAXLEN 10 ACKED", ":2990", 2 * pages},
		{1, stuck, "XADD q DELREF MAXLEN 10 4000-1 f v", "$6 4000-1", 2 * pages},
	} {
		eachOf(t, longValues[tt.value:][:1], items, func(t *testing.T, _ longValue, r *rig, store *memoryStore) {
			r.do(strings.Split(tt.setup, "; ")...)
			hot := &rig{t: t, m: r.copy(), index: r.index, now: r.now}
			hot.do(tt.line)
			got, before, inApply := warmed(r, store, pipelineOf(tt.line))
			if got != tt.want || before > tt.maxBefore || inApply > edge {
				t.Errorf("%.30s: got %q after %d reads before Apply and %d in it, want %q", tt.line, got, before, inApply, tt.want)
			}
			if r.m.Digest() != hot.m.Digest() {
				t.Errorf("%.30s: the state differs", tt.line)
			}
			if reclaimAll(r.m); r.m.Digest() != hot.m.Digest() || r.m.TieringStats().FileBytes > 2*r.m.Bytes()+1<<20 {
				t.Errorf("%.30s: once its pages are written, the state differs, or the files have %d bytes", tt.line, r.m.TieringStats().FileBytes)
			}
		})
	}
}

func TestOnlyIndexedKeysStayInMemory(t *testing.T) {
	body := strings.Repeat("v", 100_000)
	for _, tt := range []struct {
		index, write string
		kept         bool
	}{
		{"SCHEMA a TAG", "HSET k%d a ?", true},
		{"SCHEMA a TAG", "ZADD k%d 1 ?", false},
		{"SCHEMA a TAG", `JSON.SET k%d $ "?"`, false},
		{"PREFIX 1 k SCHEMA a TAG", "SADD k%d ?", false},
		{"PREFIX 1 other SCHEMA a TAG", "HSET k%d a ?", false},
		{"ON JSON SCHEMA $.a AS a TAG", "HSET k%d a ?", false},
		{"ON JSON SCHEMA $.a AS a TAG", `JSON.SET k%d $ "?"`, true},
		{"FILTER @n==1 SCHEMA n NUMERIC", "HSET k%d n 1 a ?", true},
		{"FILTER @n==1 SCHEMA n NUMERIC", "HSET k%d n 2 a ?", false},
	} {
		r, _ := newColdRig(t)
		r.m.spiller.SetCapacity(100 << 20)
		r.want("FT.CREATE", r.do("FT.CREATE i "+tt.index), "+OK")
		r.do(forKeys(10, strings.Replace(tt.write, "?", body, 1))...)
		if spillAll(r.m); (r.m.TieringStats().Keys == 0) != tt.kept {
			t.Errorf("%s with the index %s: %d keys are cold", tt.write, tt.index, r.m.TieringStats().Keys)
		}
		r.do("FT.DROPINDEX i")
		if spillAll(r.m); r.m.TieringStats().Keys != 10 {
			t.Errorf("%s after dropping the index %s: %d keys are cold", tt.write, tt.index, r.m.TieringStats().Keys)
		}
	}
}

// The answers of all these searches together exceed the cache.
func TestConcurrentSearchesTakeTurns(t *testing.T) {
	const elements, clients = 3000, 24
	r, store := newColdRig(t)
	r.m.tiering.PageSize = 4 << 10
	for i := range elements {
		r.do(fmt.Sprintf("RPUSH q %05000d", i)) // one page each
	}
	spillAll(r.m)
	synctest.Test(t, func(t *testing.T) {
		type warmedUp struct {
			p    entry.Proposal
			held *ColdHold
		}
		ready := make(chan warmedUp, clients)
		for i := range clients {
			go func() {
				p := pipelineOf(fmt.Sprint("LREM q 0 absent", i))
				ready <- warmedUp{p, r.m.Warm(slices.Values([]*entry.Proposal{&p}))}
			}()
		}
		for range clients {
			synctest.Wait()
			next, before := <-ready, store.readCount()
			if r.apply(next.p); store.readCount() != before {
				t.Errorf("%d reads in Apply", store.readCount()-before)
			}
			next.held.Release()
		}
	})
}
