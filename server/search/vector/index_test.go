package vector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/fsm/search/schema"
)

var (
	allTypes   = []schema.ElementType{schema.Float32, schema.Float64, schema.Float16, schema.BFloat16}
	allMetrics = []schema.Metric{schema.L2, schema.IP, schema.Cosine}
)

// fixture is an index with the originals of its vectors.
type fixture struct {
	*Index
	t       testing.TB
	rng     *rand.Rand
	blobs   map[uint32][]byte
	centers [][]float64
	spread  float64
	loads   int
}

func newFixture(t testing.TB, c Config) *fixture {
	t.Helper()
	x, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{Index: x, t: t, rng: rand.New(rand.NewPCG(1, 2)), blobs: map[uint32][]byte{}, spread: 0.5}
	f.addCenters(8)
	return f
}

func (f *fixture) addCenters(n int) {
	for range n {
		center := make([]float64, f.config.Dim)
		for i := range center {
			center[i] = f.rng.NormFloat64()
		}
		f.centers = append(f.centers, center)
	}
}

func (f *fixture) blob(elements ...float64) (blob []byte) {
	for _, v := range elements {
		blob = f.config.AppendElement(blob, v)
	}
	return blob
}

// random returns a vector near one of the centers, times scale.
func (f *fixture) random(scale float64) []byte {
	elements := slices.Clone(f.centers[f.rng.IntN(len(f.centers))])
	for i := range elements {
		elements[i] = (elements[i] + f.spread*f.rng.NormFloat64()) * scale
	}
	return f.blob(elements...)
}

func (f *fixture) put(id uint32, blob []byte) {
	f.t.Helper()
	if err := f.Add(id, blob); err != nil {
		f.t.Fatal(err)
	}
	f.blobs[id] = blob
}

func (f *fixture) fill(n uint32) {
	for id := range n {
		f.put(id, f.random(1))
	}
}

func (f *fixture) drop(id uint32) {
	f.Remove(id)
	delete(f.blobs, id)
}

func (f *fixture) settle() {
	f.t.Helper()
	for f.Link() {
	}
	if n := f.Backlog(); n != 0 {
		f.t.Fatalf("Backlog() = %d after Link found no work", n)
	}
	f.checkStructure()
}

func (f *fixture) query(blob []byte) Query {
	return Query{Vector: blob, Load: func(id uint32) []byte { f.loads++; return f.blobs[id] }}
}

func (f *fixture) knn(q Query, k int) []Hit {
	f.t.Helper()
	hits, err := f.KNN(context.Background(), q, k)
	if err != nil {
		f.t.Fatal(err)
	}
	return hits
}

// bruteForce returns all matches in order.
func (f *fixture) bruteForce(q Query) (hits []Hit) {
	f.t.Helper()
	for id, blob := range f.blobs {
		if (q.Only == nil || q.Only.Contains(id)) && (q.Skip == nil || !q.Skip(id)) {
			d, err := f.config.Distance(q.Vector, blob)
			if err != nil {
				f.t.Fatal(err)
			}
			hits = append(hits, Hit{id, d})
		}
	}
	slices.SortFunc(hits, func(a, b Hit) int { return cmp.Or(cmp.Compare(a.Distance, b.Distance), cmp.Compare(a.ID, b.ID)) })
	return hits
}

// checkStructure checks that links lead only to nodes of the graph, and that no node has leaked.
func (f *fixture) checkStructure() {
	f.t.Helper()
	s, b := &f.store, &f.workQueue
	used := 0
	for n := range uint32(s.records.len) {
		empty := s.record(n).first == none
		if b.dead.has(n) != (empty && b.graph.has(n)) {
			f.t.Fatalf("node %d: dead = %t, empty = %t", n, b.dead.has(n), empty)
		}
		if !empty || b.dead.has(n) {
			used++
		}
		for level := 0; b.graph.has(n) && !f.doomed.has(n) && level <= s.level(n); level++ {
			for _, link := range s.list(n, level).links() {
				if !b.graph.has(link) || s.level(link) < level {
					f.t.Fatalf("node %d links to %d at level %d, which is not in the graph", n, link, level)
				}
			}
		}
	}
	if used != s.used || f.Len() != len(f.blobs) {
		f.t.Fatalf("%d nodes for %d IDs, want %d for %d", s.used, f.Len(), used, len(f.blobs))
	}
}

// idSet is a Set.
type idSet map[uint32]bool

func (s idSet) Contains(id uint32) bool { return s[id] }
func (s idSet) GetCardinality() uint64  { return uint64(len(s)) }
func (s idSet) Iterate(yield func(uint32) bool) {
	slices.Values(slices.Sorted(maps.Keys(s)))(yield)
}

func multiples(of, below uint32) idSet {
	s := idSet{}
	for id := uint32(0); id < below; id += of {
		s[id] = true
	}
	return s
}

func TestScansAreExact(t *testing.T) {
	scales := map[schema.ElementType][]float64{
		schema.Float32: {1e-40, 1e-20, 1e30}, schema.Float64: {1e-320, 1e-145, 1e140}, schema.Float16: {1e-6, 1e3}, schema.BFloat16: {1e-25, 1e30},
	}
	for _, kind := range allTypes {
		for _, metric := range allMetrics {
			for _, dim := range []int{1, 3, 32, 33, 130} {
				t.Run(fmt.Sprint(kind, metric, dim), func(t *testing.T) {
					f := newFixture(t, Config{Algorithm: schema.Algorithm(dim % 2), Type: kind, Metric: metric, Dim: dim, M: 4, EFConstruction: 8})
					exerciseScans(f, append([]float64{0, 1, 1, 1}, scales[kind]...))
				})
			}
		}
	}
}

func exerciseScans(f *fixture, scales []float64) {
	random := func() []byte {
		f.spread = []float64{0, 1e-4, 0.01, 1}[f.rng.IntN(4)]
		return f.random(scales[f.rng.IntN(len(scales))])
	}
	for round := range 12 {
		for range 30 {
			if id := f.rng.Uint32N(120); f.rng.IntN(12) < round {
				f.drop(id)
			} else {
				f.put(id, random())
			}
		}
		f.Link()
		f.checkStructure()
		q := f.query(random())
		if round%3 == 1 {
			q.Only = multiples(3, 200)
		}
		if round%2 == 1 {
			q.Skip = func(id uint32) bool { return id%5 == 0 }
		}
		all, k := f.bruteForce(q), 1+f.rng.IntN(20)
		want := all[:min(k, len(all))]
		if got := f.knn(q, k); !slices.Equal(got, want) {
			f.t.Fatalf("KNN = %v, want %v", got, want)
		}
		if len(want) > 0 {
			radius := want[len(want)-1].Distance
			want = slices.DeleteFunc(all, func(h Hit) bool { return h.Distance > radius })
			if got, err := f.Range(context.Background(), q, radius); err != nil || !slices.Equal(got, want) {
				f.t.Fatalf("Range = %v, %v, want %v", got, err, want)
			}
		}
	}
}

func TestDistance(t *testing.T) {
	for _, tt := range []struct {
		metric schema.Metric
		a, b   []float64
		want   float64
	}{
		{schema.L2, []float64{1, 2}, []float64{4, 6}, 25},
		{schema.IP, []float64{1, 2}, []float64{4, 6}, -15},
		{schema.Cosine, []float64{3, 7}, []float64{3, 7}, 0},
		{schema.Cosine, []float64{1, 0}, []float64{0, 5}, 1},
		{schema.Cosine, []float64{2, 0}, []float64{-4, 0}, 2},
		{schema.Cosine, []float64{0, 0}, []float64{1, 2}, 1},
		{schema.Cosine, []float64{0, 0}, []float64{0, 0}, 1},
	} {
		for _, kind := range allTypes {
			f := newFixture(t, Config{Type: kind, Metric: tt.metric, Dim: 2})
			if got, err := f.config.Distance(f.blob(tt.a...), f.blob(tt.b...)); got != tt.want || err != nil {
				t.Errorf("%s distance of %s %v and %v = %v, %v, want %v", tt.metric, kind, tt.a, tt.b, got, err, tt.want)
			}
		}
	}
}

func TestInvalidVectorsChangeNothing(t *testing.T) {
	for _, kind := range allTypes {
		f := newFixture(t, Config{Type: kind, Dim: 5})
		valid := f.blob(1, 2, 3, 4, 5)
		f.put(7, valid)
		for _, tt := range []struct {
			blob []byte
			want error
		}{
			{nil, ErrSize},
			{valid[1:], ErrSize},
			{f.blob(1, 2, 3, 4, 5, 6), ErrSize},
			{f.blob(math.NaN(), 2, 3, 4, 5), ErrNotFinite},
			{f.blob(1, 2, 3, 4, math.Inf(-1)), ErrNotFinite},
			{f.blob(1, 1e200, 3, 4, 5), ErrNotFinite},
		} {
			_, queryErr := f.KNN(t.Context(), f.query(tt.blob), 1)
			for _, got := range []error{f.Add(7, tt.blob), f.config.Check(tt.blob), queryErr} {
				if got != tt.want {
					t.Errorf("%s %x: got %v, want %v", kind, tt.blob, got, tt.want)
				}
			}
		}
		if got, want := f.knn(f.query(valid), math.MaxInt), []Hit{{7, 0}}; !slices.Equal(got, want) || !f.Has(7) || f.Has(8) {
			t.Errorf("%s: KNN = %v, want %v", kind, got, want)
		}
	}
}

func TestTiesFollowTheCallersOrder(t *testing.T) {
	f := newFixture(t, Config{Dim: 1})
	for id := range uint32(3000) {
		f.put(id, f.blob(float64(id%2*2)))
	}
	q := f.query(f.blob(1))
	q.Tie = func(a, b uint32) int { return cmp.Compare(b, a) }
	if got, want := f.knn(q, 2), []Hit{{2999, 1}, {2998, 1}}; !slices.Equal(got, want) {
		t.Errorf("KNN = %v, want %v", got, want)
	}
}

func TestScanLoadsFewOriginals(t *testing.T) {
	f := newFixture(t, Config{Dim: 64})
	f.fill(3000)
	if f.knn(f.query(f.random(1)), 10); f.loads > 100 {
		t.Errorf("a scan for 10 of 3000 vectors loaded %d", f.loads)
	}
}

func TestCancellation(t *testing.T) {
	f := newFixture(t, Config{Dim: 512})
	same := f.random(1)
	for id := range uint32(3000) {
		f.put(id, same)
	}
	for _, only := range []Set{nil, multiples(1, 2999)} {
		ctx, cancel := context.WithCancel(t.Context())
		loads := 0
		hits, err := f.Range(ctx, Query{Vector: same, Only: only, Load: func(uint32) []byte { loads++; cancel(); return same }}, 1)
		if hits != nil || !errors.Is(err, context.Canceled) || loads > 1000 {
			t.Errorf("a canceled query returned %d hits and %v after %d loads", len(hits), err, loads)
		}
	}
}

func TestBytesMatchesTheHeap(t *testing.T) {
	heap := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pool
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	for _, algorithm := range []schema.Algorithm{schema.Flat, schema.HNSW} {
		const n = 24000
		f := newFixture(t, Config{Algorithm: algorithm, Dim: 100})
		blob, before := f.random(1), heap()
		for id := range uint32(n) {
			copy(blob, f.blob(float64(id%30)/10, float64(id/30%30)/10, float64(id/900)/10))
			if err := f.Add(id, blob); err != nil {
				t.Fatal(err)
			}
		}
		want := float64(heap() - before)
		if got := float64(f.Bytes()); math.Abs(got/want-1) > 0.01 {
			t.Errorf("%s: Bytes() = %.0f, but the heap grew by %.0f", algorithm, got, want)
		}
		if got := float64(f.config.Estimate(n)); math.Abs(got/want-1) > 0.1 {
			t.Errorf("%s: Estimate() = %.0f, but the heap grew by %.0f", algorithm, got, want)
		}
		for id := range uint32(n) {
			f.Remove(id)
		}
		if f.settle(); f.Bytes() > 8<<10 {
			t.Errorf("%s: an emptied index takes %d bytes", algorithm, f.Bytes())
		}
	}
}
