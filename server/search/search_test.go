package search

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
)

// fill writes the hashes doc:from to doc:to-1 in one entry.
func (r *rig) fill(from, to int) {
	var p entry.Proposal
	for i := from; i < to; i++ {
		n := strconv.Itoa(i)
		p.Commands = append(p.Commands, command("HSET", "doc:"+n, "n", n, "t", "tag"+n, "v", blob(float32(i), float32(i%7))))
	}
	r.apply(p)
}

func (r *rig) count(index, query string) int64 {
	r.t.Helper()
	return r.query("FT.SEARCH", index, query, "LIMIT", "0", "0").Elems[0].Int
}

func (r *rig) info(index, name string) resp.Value {
	r.t.Helper()
	pairs := r.query("FT.INFO", index).Elems
	return pairs[1+slices.IndexFunc(pairs, func(v resp.Value) bool { return v.Text() == name })]
}

func TestCountsAreCompleteDuringBackfill(t *testing.T) {
	r := newRig(t)
	r.fill(0, 5000)
	r.line("FT.CREATE idx PREFIX 1 doc: SCHEMA n NUMERIC")
	if got := r.info("idx", "num_docs").Int; got != 5000 {
		t.Errorf("num_docs = %d, want 5000", got)
	}
	r.line("FT.ALTER idx SCHEMA ADD t TAG")
	if got := r.count("idx", "@t:{tag*}"); got != 5000 {
		t.Errorf("%d documents have the new field, want 5000", got)
	}
}

func TestWorkerIndexesWithoutQueries(t *testing.T) {
	r := newRig(t)
	r.line("FT.CREATE idx PREFIX 1 doc: SCHEMA n NUMERIC")
	r.fill(0, 1000)
	r.line("HSET doc:0 n text")
	r.await("the documents", func(s Totals) bool { return s.Documents == 999 && s.Rejected == 1 && s.Building == 0 && s.Bytes > 0 })
	if got := r.info("idx", "Index Errors").Elems[5].Text(); got != "doc:0" {
		t.Errorf("the last rejected key is %q, want doc:0", got)
	}
	r.line("HSET doc:0 n 0")
	r.await("the corrected document", func(s Totals) bool { return s.Documents == 1000 && s.Rejected == 0 })
	r.line("FT.DROPINDEX idx")
	r.await("the memory", func(s Totals) bool { return s == Totals{Progress: 1} })
}

// Each entry moves a tag between two keys, so a query that mixed two states would find none or both, or load another tag.
func TestQueriesSeeOneState(t *testing.T) {
	const writes = 1500
	r := newRig(t)
	r.line("FT.CREATE idx SCHEMA t TAG")
	r.line("HSET k0 t on n 0")
	var acknowledged atomic.Int64
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for before := int64(0); before < writes; before = acknowledged.Load() {
				v, err := r.try("FT.SEARCH", "idx", "@t:{on}", "RETURN", "2", "t", "n")
				if err != nil || len(v.Elems) != 3 || v.Elems[2].Elems[1].Text() != "on" {
					t.Errorf("got %q, %v", v.Append(nil), err)
					return
				}
				if n, _ := strconv.ParseInt(v.Elems[2].Elems[3].Text(), 10, 64); n < before {
					t.Errorf("found write %d after write %d", n, before)
					return
				}
			}
		})
	}
	for i := 1; i <= writes; i++ {
		r.apply(proposal(command("HSET", fmt.Sprint("k", (i-1)%50), "t", "off"), command("HSET", fmt.Sprint("k", i%50), "t", "on", "n", strconv.Itoa(i))))
		acknowledged.Store(int64(i))
	}
	wg.Wait()
}

func TestOverflowRebuilds(t *testing.T) {
	r := newRig(t)
	r.journal.budget = func() int64 { return 10 << 10 }
	r.line("FT.CREATE idx PREFIX 1 doc: SCHEMA n NUMERIC")
	r.fill(0, 10)
	r.count("idx", "*")
	x := r.current().byName["idx"]
	if err := x.gate.lock(context.Background()); err != nil {
		t.Fatal(err)
	}
	r.line("DEL doc:0")
	r.fill(10, 500)
	if bytes := r.journal.bytes.Load(); bytes != 0 {
		t.Errorf("the journal holds %d bytes for an index that is beyond its limit", bytes)
	}
	x.gate.unlock()
	if got := r.count("idx", "*"); got != 499 {
		t.Errorf("found %d documents, want 499", got)
	}
}

func TestIndexingYieldsToApply(t *testing.T) {
	r := newRig(t)
	r.line("FT.CREATE idx PREFIX 1 doc: SCHEMA n NUMERIC")
	r.count("idx", "*")
	x := r.current().byName["idx"]
	if err := x.gate.lock(context.Background()); err != nil {
		t.Fatal(err)
	}
	r.fill(0, 10)
	same := fsm.New()
	if err := same.Restore(bytes.NewReader(r.snapshot())); err != nil {
		t.Fatal(err)
	}
	v := r.openView(math.MaxInt, true, x)
	var wg sync.WaitGroup
	wg.Go(func() { _ = r.m.Reload(func() (*fsm.Machine, error) { return same, nil }) }) // waits for all views
	r.await("a stalled writer", func(Totals) bool { return v.StallsApply() })
	behind, err := finishAll(context.Background(), v, []*indexer{x}, math.MaxInt)
	v.Close()
	x.gate.unlock()
	if wg.Wait(); behind != x || err != nil {
		t.Errorf("the query went on indexing: %v", err)
	}
	if got := r.count("idx", "*"); got != 10 {
		t.Errorf("found %d documents, want 10", got)
	}
}

func TestLongQueryYieldsToApply(t *testing.T) {
	r := newRig(t)
	r.line("FT.CREATE idx SCHEMA n NUMERIC")
	for i := range 200 {
		r.do("HSET", strconv.Itoa(i), "n", "1", "text", strings.Repeat("é", 5000))
	}
	r.count("idx", "*")
	same := fsm.New()
	if err := same.Restore(bytes.NewReader(r.snapshot())); err != nil {
		t.Fatal(err)
	}
	query := strings.Fields("FT.AGGREGATE idx * TIMEOUT 0 LOAD 1 text" + strings.Repeat(" FILTER strlen(upper(@text))>0", 250))
	done, x := make(chan error, 1), r.current().byName["idx"]
	go func() {
		_, err := r.try(query...)
		done <- err
	}()
	r.await("the query", func(Totals) bool { return !x.gate.idle() || len(done) > 0 })
	if err := r.m.Reload(func() (*fsm.Machine, error) { return same, nil }); err != nil { // waits for all views
		t.Fatal(err)
	}
	if err := <-done; err != errStallsApply {
		t.Errorf("got %v, want %v", err, errStallsApply)
	}
}

func TestPanicFailsOnlyItsIndex(t *testing.T) {
	r := newRig(t)
	r.line("FT.CREATE bad SCHEMA n NUMERIC")
	r.line("FT.CREATE good SCHEMA n NUMERIC")
	r.count("bad", "*")
	x := r.current().byName["bad"]
	if err := x.gate.lock(context.Background()); err != nil {
		t.Fatal(err)
	}
	x.build.Load().extractor = nil
	x.gate.unlock()
	r.fill(0, 10)
	if _, err := r.try("FT.SEARCH", "bad", "*"); err == nil || !strings.Contains(err.Error(), "has failed") {
		t.Errorf("got %v, want a failure", err)
	}
	if got, failed := r.count("good", "*"), r.Totals().Failed; got != 10 || failed != 1 {
		t.Errorf("found %d documents with %d failed indexes, want 10 and 1", got, failed)
	}
	r.line("FT.DROPINDEX bad")
	r.await("the drop", func(s Totals) bool { return s.Indexes == 1 && s.Failed == 0 })
}

func TestMemoryLimit(t *testing.T) {
	var limit atomic.Int64
	limit.Store(100 << 10)
	r := newRig(t, func(c *Config) { c.MemoryLimit, c.Capacity = limit.Load, limit.Load })
	r.line("FT.CREATE idx SCHEMA t TAG")
	r.fill(0, 3000)
	if _, err := r.try("FT.INFO", "idx"); err == nil || !strings.Contains(err.Error(), "does not fit in memory") {
		t.Errorf("got %v, want a failure", err)
	}
	r.await("the memory", func(s Totals) bool { return s.Failed == 1 && s.Bytes == 0 })
	r.line("DEL doc:0")
	limit.Store(1 << 30)
	r.await("the retry", func(s Totals) bool { return s.Failed == 0 })
	if got := r.count("idx", "*"); got != 2999 {
		t.Errorf("found %d documents, want 2999", got)
	}
}

func TestAdmit(t *testing.T) {
	var room atomic.Int64
	r := newRig(t, func(c *Config) {
		c.MemoryLimit, c.Capacity = func() int64 { return math.MaxInt64 }, room.Load
	})
	r.fill(0, 4000)
	const fields = " SCHEMA t TAG n NUMERIC v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
	r.line("FT.CREATE idx" + fields)
	r.count("idx", "*")
	size := r.Bytes()
	for _, c := range []struct {
		line string
		room int64
		fits bool
	}{
		{"FT.CREATE new" + fields, size * 3 / 2, true},
		{"FT.CREATE new" + fields, size * 2 / 3, false},
		{"FT.CREATE new PREFIX 1 none:" + fields, -1, true},
		{"FT.CREATE idx" + fields, 0, true}, // Apply reports that it exists
		{"FT.ALTER idx SCHEMA ADD t AS text TEXT", size, true},
		{"FT.ALTER idx SCHEMA ADD t AS text TEXT", 0, false},
	} {
		room.Store(size + c.room)
		err := r.Admit(context.Background(), argsOf(strings.Fields(c.line)), func(*schema.Definition) bool { return true })
		if (err == nil) != c.fits {
			t.Errorf("%s with %d bytes free, for an index of %d: %v", c.line, c.room, size, err)
		}
	}
	room.Store(size * 3 / 2)
	r.line("FT.DROPINDEX idx")
	if err := r.Admit(context.Background(), argsOf(strings.Fields("FT.CREATE idx"+fields)), func(*schema.Definition) bool { return true }); err != nil {
		t.Errorf("right after the drop: %v", err)
	}
}

func TestCursorsAreCountedAndLimited(t *testing.T) {
	var limit atomic.Int64
	limit.Store(1 << 30)
	r := newRig(t, func(c *Config) { c.MemoryLimit, c.Capacity = limit.Load, limit.Load })
	r.fill(0, 100)
	for _, name := range []string{"idx", "other"} {
		r.line("FT.CREATE " + name + " SCHEMA n NUMERIC")
		r.query("FT.AGGREGATE", name, "*", "WITHCURSOR", "COUNT", "1")
	}
	stats := r.info("idx", "cursor_stats").Elems
	if len(stats) != 8 || stats[3].Int != 2 || stats[7].Int != 1 {
		t.Errorf("got %v, want 2 cursors, 1 of them on the index", stats)
	}
	limit.Store(r.Bytes() + 1000)
	if _, err := r.try("FT.AGGREGATE", "idx", "*", "WITHCURSOR", "COUNT", "1"); !strings.HasPrefix(fmt.Sprint(err), "OOM") {
		t.Errorf("without room: got %v, want OOM", err)
	}
}

func TestTimeoutIsAnError(t *testing.T) {
	r := newRig(t)
	r.fill(0, 20_000)
	r.line("FT.CREATE idx SCHEMA t TAG")
	if v, err := r.try("FT.SEARCH", "idx", "@t:{tag*}", "SORTBY", "t", "LIMIT", "0", "20000", "TIMEOUT", "1"); err != errTimeout {
		t.Errorf("got %d elements and %v, want a timeout", len(v.Elems), err)
	}
}
