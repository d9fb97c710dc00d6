package search

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

// newLimitedRig returns a rig whose indexes may take the memory that limit holds.
func newLimitedRig(t *testing.T, bytes int64) (_ *rig, limit *atomic.Int64) {
	limit = new(atomic.Int64)
	limit.Store(bytes)
	return newRig(t, func(c *Config) { c.MemoryLimit, c.Capacity = limit.Load, limit.Load }), limit
}

// pause stops all background work until the result is called.
func (r *rig) pause() (resume func()) {
	workers := r.workers
	for range cap(workers) {
		workers <- struct{}{}
	}
	return func() {
		for range cap(workers) {
			<-workers
		}
	}
}

// write stores n hashes in one entry.
func (r *rig) write(n int, args func(i int) []string) {
	var p entry.Proposal
	for i := range n {
		p.Commands = append(p.Commands, command(append([]string{"HSET"}, args(i)...)...))
	}
	r.apply(p)
}

func (r *rig) reserved() int64 {
	used, pending := r.Memory()
	return used + pending
}

func TestChangedNamesAreHeldOnceAndCounted(t *testing.T) {
	const indexes, keys, length = 20, 2000, 190
	r := newRig(t)
	for i := range indexes {
		r.do("FT.CREATE", fmt.Sprint(i), "PREFIX", "1", "page:", "FILTER", fmt.Sprintf(`@tenant=="t%d"`, i), "SCHEMA", "tenant", "TAG")
		r.count(fmt.Sprint(i), "*")
	}
	for _, cause := range []string{"writes", "expiries"} {
		resume, before := r.pause(), r.Bytes()
		name := func(i int) string { return fmt.Sprintf("page:%0*d", length-len("page:"), i) }
		want := int64(keys / indexes)
		if cause == "writes" {
			r.write(keys, func(i int) []string { return []string{name(i), "tenant", fmt.Sprint("t", i%indexes)} })
		} else {
			r.clock(100)
			r.apply()
			r.m.PinState(r.journal.expire).Close()
			want = 0
		}
		if used, _ := r.Memory(); used-before < keys*length || used-before > 2*keys*length {
			t.Errorf("%s: %d bytes are counted for %d bytes of names", cause, used-before, keys*length)
		}
		resume()
		var expire entry.Proposal
		for i := range keys {
			expire.Commands = append(expire.Commands, command("PEXPIRE", name(i), "100"))
		}
		r.apply(expire)
		for i := range indexes {
			if got := r.count(fmt.Sprint(i), "*"); got != want {
				t.Errorf("%s: index %d has %d documents, want %d", cause, i, got, want)
			}
		}
		if bytes := r.journal.bytes.Load(); bytes != 0 {
			t.Errorf("%s: the journal still holds %d bytes", cause, bytes)
		}
	}
}

func TestBacklogRebuildsOnlyItsOwnIndexes(t *testing.T) {
	r := newRig(t)
	r.journal.budget = func() int64 { return 100 << 10 }
	r.line("FT.CREATE busy PREFIX 1 doc: SCHEMA n NUMERIC")
	r.line("FT.CREATE quiet PREFIX 1 q: SCHEMA n NUMERIC")
	r.count("busy", "*")
	r.count("quiet", "*")
	before, resume := r.current().byName["quiet"].build.Load(), r.pause()
	r.write(50, func(i int) []string { return []string{fmt.Sprint("q:", i), "n", "1"} })
	r.fill(0, 3000)
	resume()
	if busy, quiet := r.count("busy", "*"), r.count("quiet", "*"); busy != 3000 || quiet != 50 || r.current().byName["quiet"].build.Load() != before {
		t.Errorf("found %d and %d documents, want 3000, and 50 without a rebuild", busy, quiet)
	}
}

func TestIndexesShareTheirWalk(t *testing.T) {
	const tenants, keys = 200, 20_000
	r := newRig(t)
	r.write(keys, func(i int) []string { return []string{fmt.Sprintf("t%d:%d", i%tenants, i), "n", "1"} })
	resume := r.pause()
	for i := range tenants {
		r.line(fmt.Sprintf("FT.CREATE %d PREFIX 1 t%[1]d: SCHEMA n NUMERIC", i))
	}
	r.current()
	resume()
	for i := range tenants {
		if got := r.count(fmt.Sprint(i), "*"); got != keys/tenants {
			t.Fatalf("index %d has %d documents, want %d", i, got, keys/tenants)
		}
	}
	r.walker.mu.Lock()
	defer r.walker.mu.Unlock()
	if apart := tenants * keys / strideVisits; r.walker.strides > apart/2 {
		t.Errorf("the walks took %d strides, and would take %d apart", r.walker.strides, apart)
	}
}

func TestRebuildKeepsItsRoom(t *testing.T) {
	dir := t.TempDir()
	inDir := func(c *Config) { c.Dir = dir }
	r := newRig(t, inDir)
	r.line("FT.CREATE idx SCHEMA t TAG")
	r.fill(0, 8000)
	for _, rebuild := range []string{"FT.ALTER idx SCHEMA ADD n NUMERIC", "FT.SYNUPDATE idx g a b", "snapshot", "restart"} {
		r.count("idx", "*")
		size := r.Bytes()
		least := size * 9 / 10 // the reservation ends a few strides before the build
		switch rebuild {
		case "snapshot":
			r.restore(r.snapshot())
		case "restart":
			r.stop()
			r.start(inDir)
			least -= minSizeDrift
		default:
			r.line(rebuild)
		}
		for done := false; !done; {
			r.current()
			if got := r.reserved(); got < least {
				t.Fatalf("%s: %d bytes are used or reserved for an index of %d", rebuild, got, size)
			}
			totals := r.Totals()
			done = totals.Building == 0 && totals.Pending == 0 && totals.Documents == 8000
		}
	}
	r.line("FT.DROPINDEX idx")
	r.await("the room", func(Totals) bool { return r.reserved() == 0 })
}

func TestNewIndexKeepsTheRoomThatItWasAdmittedTo(t *testing.T) {
	r, limit := newLimitedRig(t, 1<<30)
	r.fill(0, 4000)
	admit := func(name string) error {
		return r.Admit(t.Context(), argsOf([]string{"FT.CREATE", name, "SCHEMA", "t", "TAG"}), func(*schema.Definition) bool { return true })
	}
	if err := admit("idx"); err != nil {
		t.Fatal(err)
	}
	resume := r.pause()
	r.line("FT.CREATE idx SCHEMA t TAG")
	r.current()
	reserved := r.reserved()
	resume()
	limit.Store(reserved * 3 / 2)
	if err := admit("second"); err == nil {
		t.Error("a second index was admitted to the room of the first")
	}
	if r.count("idx", "*"); reserved < r.Bytes()*2/3 || r.reserved() != r.Bytes() {
		t.Errorf("%d bytes were reserved for an index of %d, and %d are afterwards", reserved, r.Bytes(), r.reserved())
	}
}

func TestOversizedDocumentCostsOnlyItself(t *testing.T) {
	r, limit := newLimitedRig(t, 8<<20)
	var words strings.Builder
	for i := range 20_000 {
		fmt.Fprintf(&words, "w%d ", i)
	}
	r.line("FT.CREATE idx SCHEMA t TEXT NOSTEM")
	r.line("HSET small t w1")
	r.do("HSET", "deleted", "t", words.String())
	r.do("HSET", "large", "t", words.String())
	if found, failures := r.count("idx", "w1"), r.info("idx", "hash_indexing_failures").Int; found != 1 || failures != 2 {
		t.Errorf("found %d documents with %d failures, want 1 and 2", found, failures)
	}
	if err := r.Admit(t.Context(), argsOf(strings.Fields("FT.ALTER idx SCHEMA ADD n TAG")), func(*schema.Definition) bool { return true }); err != nil {
		t.Errorf("FT.ALTER: %v", err)
	}
	r.line("DEL deleted")
	limit.Store(1 << 30)
	r.await("the large document", func(s Totals) bool { return s.Documents == 2 && s.Rejected == 0 })
}

func TestOnlyTheIndexThatOutgrowsItsRoomFails(t *testing.T) {
	var limit, capacity atomic.Int64
	limit.Store(1 << 30)
	capacity.Store(1 << 30)
	r := newRig(t, func(c *Config) { c.MemoryLimit, c.Capacity = limit.Load, capacity.Load })
	r.line("FT.CREATE steady PREFIX 1 doc: SCHEMA t TAG")
	r.line("FT.CREATE greedy PREFIX 1 g: SCHEMA t TAG")
	r.fill(0, 2000)
	r.line("HSET g:first t x")
	r.count("steady", "*")
	r.count("greedy", "*")
	steady := r.Bytes()
	capacity.Store(steady)
	r.write(1000, func(i int) []string { return []string{fmt.Sprint("g:", i), "t", fmt.Sprint(i)} })
	r.count("greedy", "*")
	limit.Store(r.Bytes())
	r.fill(2000, 2001) // the steady index is the one that crosses the limit
	if got := r.count("steady", "*"); got != 2001 || r.Totals().Failed != 1 {
		t.Errorf("found %d documents with %d failed indexes, want 2001 and 1", got, r.Totals().Failed)
	}
	// A stride that was running when the index failed still reports its size.
	r.table.Load().byName["greedy"].account(limit.Load())
	if got := r.Totals().Failed; got != 1 {
		t.Errorf("%d indexes have failed after the late stride of a failed index, want 1", got)
	}
	limit.Store(steady + 100<<10) // too little for its former size
	del := []string{"DEL"}
	for i := range 1000 {
		del = append(del, fmt.Sprint("g:", i))
	}
	r.do(del...)
	r.await("the retry after the deletions", func(s Totals) bool { return s.Failed == 0 && s.Documents == 2002 })
}

func TestOneCursorMayTakeMostOfTheRoom(t *testing.T) {
	r, limit := newLimitedRig(t, 1<<30)
	r.line("FT.CREATE idx SCHEMA n NUMERIC")
	r.write(500, func(i int) []string { return []string{fmt.Sprint(i), "n", "1", "text", strings.Repeat("x", 2000)} })
	r.count("idx", "*")
	limit.Store(r.Bytes() + 2*r.m.Bytes())
	open := strings.Fields("FT.AGGREGATE idx * LOAD * WITHCURSOR COUNT 100")
	r.query(open...)
	if _, err := r.try(open...); !strings.HasPrefix(fmt.Sprint(err), "OOM the open cursors") {
		t.Errorf("a second cursor: got %v, want OOM", err)
	}
	limit.Store(r.Bytes() + r.m.Bytes()/2)
	r.line("HSET new n 1")
	if got := r.count("idx", "*"); got != 501 || r.cursors.table.Bytes() != 0 {
		t.Errorf("found %d documents; the cursors, which must give way to the index, hold %d bytes", got, r.cursors.table.Bytes())
	}
}
