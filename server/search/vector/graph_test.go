package vector

import (
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// graphSize is large enough that queries use the graph.
const graphSize = 2000

func newGraph(t testing.TB, metric schema.Metric, dim int) *fixture {
	return newFixture(t, Config{Algorithm: schema.HNSW, Metric: metric, Dim: dim, M: 8, EFConstruction: 48, EFRuntime: 32})
}

// recall returns the share of the 10 nearest vectors that the graph finds for random queries.
func (f *fixture) recall(restrict func(*Query)) float64 {
	f.t.Helper()
	const queries, k = 50, 10
	found := 0
	for range queries {
		q := f.query(f.random(1))
		if restrict != nil {
			restrict(&q)
		}
		got := f.knn(q, k)
		q.Exact = true
		want := f.knn(q, k)
		if len(got) != len(want) {
			f.t.Fatalf("KNN returned %d hits, want %d", len(got), len(want))
		}
		for i, hit := range got {
			if d, _ := f.config.Distance(q.Vector, f.blobs[hit.ID]); d != hit.Distance || slices.Contains(got[:i], hit) ||
				q.Only != nil && !q.Only.Contains(hit.ID) || q.Skip != nil && q.Skip(hit.ID) {
				f.t.Fatalf("hit %v is repeated, filtered out, or not at %v", hit, d)
			}
			if hit.Distance <= want[len(want)-1].Distance {
				found++
			}
		}
	}
	return float64(found) / (queries * k)
}

func (f *fixture) wantRecall(when string, want float64, restrict func(*Query)) {
	f.t.Helper()
	if got := f.recall(restrict); got < want {
		f.t.Errorf("recall %s = %.3f, want at least %.3f", when, got, want)
	}
}

// wantGraphSearch checks that a query is answered without a scan.
func (f *fixture) wantGraphSearch() {
	f.t.Helper()
	s := &search{Query: f.query(f.random(1)), k: 10, radius: math.Inf(1), ctx: f.t.Context(), x: f.Index, w: f.getWalker()}
	if err := s.w.setTarget(s.Vector); err != nil || !s.searchGraph() {
		f.t.Errorf("a query fell back to a scan after %d steps (%v)", s.w.steps, err)
	}
}

func TestGraphRecall(t *testing.T) {
	for _, metric := range allMetrics {
		f := newGraph(t, metric, 40)
		f.fill(graphSize)
		f.wantRecall("before linking", 1, nil)
		for f.Backlog() > graphSize/4 {
			f.Link()
		}
		f.wantRecall("while linking", 0.9, nil)
		f.settle()
		f.wantGraphSearch()
		f.wantRecall("of "+metric.String(), 0.9, nil)
		half, few := multiples(2, graphSize), multiples(300, graphSize)
		f.wantRecall("with half filtered out", 0.9, func(q *Query) { q.Only = half })
		f.wantRecall("with nearly all skipped", 1, func(q *Query) { q.Skip = func(id uint32) bool { return id%150 != 0 } })
		f.wantRecall("with missing originals", 0.9, func(q *Query) {
			q.Load = func(id uint32) []byte {
				if id%20 != 0 {
					return nil
				}
				return f.blobs[id]
			}
		})
		q := f.query(f.random(1))
		q.Only = few
		if got, want := f.knn(q, 10), f.bruteForce(q); !slices.Equal(got, want) {
			t.Errorf("KNN with a selective filter = %v, want %v", got, want)
		}
		q.Only = nil
		want := f.bruteForce(q)[:100]
		got, err := f.Range(t.Context(), q, want[99].Distance)
		if err != nil || len(got) < 95 || slices.ContainsFunc(got, func(h Hit) bool { return !slices.Contains(want, h) }) {
			t.Errorf("%s: Range returned %d of 100 hits, or others: %v", metric, len(got), err)
		}
	}
}

func TestRecallWhenCodesAreCoarse(t *testing.T) {
	for _, dim := range []int{2, 40} {
		f := newGraph(t, schema.L2, dim)
		f.spread = 0.003 // less than a step of an 8-bit code
		f.fill(graphSize)
		f.settle()
		f.wantRecall("in tight clusters", 0.9, nil)
	}
}

func TestOverwrites(t *testing.T) {
	f := newFixture(t, Config{Algorithm: schema.HNSW, Dim: 40, M: 8, EFConstruction: 32, EFRuntime: 32})
	f.addCenters(12)
	f.fill(graphSize)
	f.settle()
	before := f.recall(nil)
	for i := range tier.Size[uint32](4, 100) * graphSize {
		if f.put(i%graphSize, f.random(1)); i%8 == 0 {
			f.Link()
		}
	}
	f.settle()
	f.wantGraphSearch()
	f.wantRecall("after overwrites", before-0.04, nil)
	if slots := f.store.records.len; slots > graphSize*5/4 {
		t.Errorf("%d vectors take %d slots", graphSize, slots)
	}
}

func TestUnchangedVectorKeepsItsNode(t *testing.T) {
	f := newGraph(t, schema.L2, 40)
	f.fill(50)
	f.settle()
	for id := range uint32(50) {
		blob := f.blobs[id]
		f.drop(id)
		f.put(id+100, blob)
	}
	if n := f.Backlog(); n != 0 {
		t.Errorf("Backlog() = %d, want 0", n)
	}
}

func TestDuplicates(t *testing.T) {
	f := newGraph(t, schema.Cosine, 40)
	f.fill(graphSize)
	for id := range uint32(2 * graphSize) {
		f.put(graphSize+id, f.blobs[id%2])
	}
	f.settle()
	f.wantGraphSearch()
	f.wantRecall("with duplicates", 0.9, nil)
	if got := f.knn(f.query(f.blobs[0]), graphSize+1); got[graphSize].Distance != 0 || f.store.used != graphSize {
		t.Errorf("the last duplicate is %v, and there are %d nodes", got[graphSize], f.store.used)
	}
}

func TestDeletingNearlyEverything(t *testing.T) {
	const n = 6500
	for _, every := range []uint32{50, n} { // gradually, and at once
		f := newGraph(t, schema.L2, 16)
		f.fill(n)
		f.settle()
		full := f.Bytes()
		for id := range uint32(n) {
			if id%6 != 0 {
				f.drop(id)
			}
			for id%every == 1 && f.Link() {
			}
		}
		f.wantRecall("before the repair", 0.95, nil)
		f.settle()
		f.wantGraphSearch()
		f.wantRecall("after the repair", 0.95, nil)
		if f.Bytes() > full*2/3 {
			t.Errorf("a sixth of the vectors take %d of %d bytes", f.Bytes(), full)
		}
		for id := range uint32(n) {
			f.drop(id)
		}
		f.settle()
		f.fill(20)
		f.settle()
	}
}

func TestConcurrentUse(t *testing.T) {
	const stable = 1200
	f := newGraph(t, schema.L2, 8)
	blobs := make([][]byte, 3*stable) // by ID
	for id := range blobs {
		blobs[id] = f.random(1)
	}
	for id := range uint32(stable) {
		f.put(id, blobs[id])
	}
	var done atomic.Bool
	var others sync.WaitGroup
	tasks := []func(){
		func() { f.Link() },
		func() { f.Link() },
		func() { f.Link() },
		func() { f.Link(); f.saved(); f.Bytes() },
		func() {
			hits, err := f.KNN(t.Context(), Query{Vector: blobs[0], Load: func(id uint32) []byte { return blobs[id] }}, 5)
			if err != nil || len(hits) != 5 {
				t.Errorf("KNN = %v, %v", hits, err)
			}
		},
	}
	for _, task := range tasks {
		others.Go(func() {
			for !done.Load() {
				task()
				runtime.Gosched()
			}
		})
	}
	for round := range 4 {
		for id := uint32(stable); id < uint32(len(blobs)); id++ {
			if round%2 == 0 {
				f.put(id, blobs[id])
			} else {
				f.drop(id)
			}
			for id%200 == 0 && f.Backlog() > 10 {
				f.Link()
			}
		}
	}
	done.Store(true)
	others.Wait()
	f.settle()
	f.wantRecall("after concurrent use", 0.95, nil)
}
