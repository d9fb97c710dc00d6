package index

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/server/search/query"
	"github.com/raftkv/raftkv/tests/support/searchmodel"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func newIndex(t testing.TB, definition string) *Index {
	t.Helper()
	def, err := schema.ParseCreate(bytes.Fields([]byte("FT.CREATE idx " + definition)))
	if err != nil {
		t.Fatal(err)
	}
	ix, err := New(def)
	if err != nil {
		t.Fatal(err)
	}
	return ix
}

// hash returns a Document with one value for each of the first fields.
func hash(values ...string) Document {
	var d Document
	for _, v := range values {
		d.Values = append(d.Values, Value{Present: true, Strings: []string{v}, Vectors: [][]byte{[]byte(v)}})
	}
	return d
}

func put(t testing.TB, ix *Index, key string, d Document) {
	e, err := ix.Analyze(d)
	if err == nil {
		err = ix.Put(key, e)
	}
	if err != nil {
		t.Fatalf("put %s: %v", key, err)
	}
}

func parse(t testing.TB, ix *Index, source string) *query.Query {
	t.Helper()
	q, err := query.Parse(source, ix.def, query.Options{Dialect: 2, MinPrefix: 2, MaxExpansions: 100})
	if err != nil {
		t.Fatal(err)
	}
	return q
}

// find returns the matching keys in order, and the work that it took to find and score them.
func find(t testing.TB, ix *Index, source string) (keys []string, work int) {
	t.Helper()
	m, err := ix.Match(t.Context(), parse(t, ix, source), Options{Scorer: BM25Std})
	if err == nil {
		err = m.EachInOrder(func(h *Hit) error {
			keys = append(keys, h.Key)
			return nil
		})
	}
	if err != nil {
		t.Errorf("%s: %v", source, err)
		return nil, 0
	}
	return keys, m.e.work
}

// TestSelectiveQueriesScale grows an index tenfold. Queries for the same few documents, also when
// they include a broad clause, must take under twice the work.
func TestSelectiveQueriesScale(t *testing.T) {
	ix := newIndex(t, "SCHEMA owner TAG state TAG n NUMERIC at GEO")
	queries := []string{
		"@owner:{o7}", "@n:[70 79]", "@state:{open} @owner:{o7}", "@n:[-inf +inf] @owner:{o7}", "@state:{open} @n:[70 79]",
		"-@state:{closed} @owner:{o7}", "(@state:{open}|@n>=0) @owner:{o7}", "@at:[7 10 1 km]",
	}
	small := tier.Size(3000, 100_000)
	var before []int
	for _, size := range []int{small, 10 * small} {
		for i := ix.Len(); i < size; i++ {
			at := fmt.Sprintf("%d,%d", i/10%180, 10+10*min(i/1800, 1))
			put(t, ix, strconv.Itoa(i), hash("o"+strconv.Itoa(i/10), "open", strconv.Itoa(i), at))
		}
		for i, source := range queries {
			keys, work := find(t, ix, source)
			if len(keys) != 10 {
				t.Errorf("%s found %d of %d documents, want 10", source, len(keys), size)
			}
			if size == small {
				before = append(before, work)
			} else if work >= 2*before[i] {
				t.Errorf("%s took %d steps with %d documents, but %d with %d", source, before[i], small, work, size)
			}
		}
	}
}

const mixed = "SCHEMA t TEXT SORTABLE tag TAG n NUMERIC at GEO v VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"

// novel returns a document for the schema mixed, most of whose terms are new.
func novel(r *rand.Rand) Document {
	n := r.Uint32()
	words := fmt.Sprintf("shared words running w%x x%d y%d", n, n%1000, n%50)
	return hash(words, fmt.Sprintf("all,t%x", n), fmt.Sprint(n), "1,2", searchmodel.Blob([2]float32{r.Float32(), r.Float32()}))
}

func link(ix *Index) {
	for ix.Link() {
	}
}

func TestOverwritesLeaveNothingBehind(t *testing.T) {
	const keys = 300
	ix, r := newIndex(t, mixed), rand.New(rand.NewPCG(1, 2))
	var first int64
	for round := range 10 {
		for i := range keys {
			ix.Delete(fmt.Sprint(round-1, "/", i))
			put(t, ix, fmt.Sprint(round, "/", i), novel(r))
			put(t, ix, fmt.Sprint(round, "/", i), novel(r))
		}
		if link(ix); round == 1 {
			first = ix.Bytes()
		}
	}
	if s := ix.Stats(); s.MaxID != keys || s.Vectors != keys || ix.Bytes() > first*3/2 {
		t.Errorf("stats = %+v, want %d IDs and vectors, and about %d bytes", s, keys, first)
	}
	for key := range ix.Keys() {
		ix.Delete(key)
	}
	s := ix.Stats()
	if s.Documents+s.Terms+s.Records+s.Vectors != 0 || s.TotalLength != 0 || ix.documentBytes != 0 || ix.vocabulary.bytes != 0 || len(ix.TagValues(1)) != 0 {
		t.Errorf("an emptied index has stats %+v, %d bytes of documents and %d of terms", s, ix.documentBytes, ix.vocabulary.bytes)
	}
}

func heap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestVectorDocumentsAreSmall(t *testing.T) {
	const n, maxOverhead = 16 << 10, 100
	before := heap()
	ix := newIndex(t, "SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2")
	for i := range n {
		put(t, ix, strconv.Itoa(i), hash(searchmodel.Blob([2]float32{float32(i), 1})))
	}
	used := heap() - before
	if got := (used - ix.fields[0].vectors.index.Bytes()) / n; got > maxOverhead {
		t.Errorf("a document takes %d bytes besides its node, want at most %d", got, maxOverhead)
	}
	if estimate := ix.Bytes(); estimate < used*9/10 || estimate > used*11/10 {
		t.Errorf("Bytes = %d, but the heap grew by %d", estimate, used)
	}
}

func TestKeysWithEqualHashes(t *testing.T) {
	ix := newIndex(t, "SCHEMA f TAG")
	var keys [2]string
	for i, seen := 0, map[uint32]string{}; keys[0] == ""; i++ {
		keys[1] = strconv.Itoa(i)
		h := ix.docs.hash(keys[1])
		keys[0], seen[h] = seen[h], keys[1]
	}
	var stored [2]bool
	for step, i := range []int{0, 1, 0, 0, 1, 1, 1, 0, 1, 0, 1, 0} {
		if stored[i] = !stored[i]; stored[i] {
			put(t, ix, keys[i], Document{Version: uint64(i)})
		} else {
			ix.Delete(keys[i])
		}
		for j, key := range keys {
			if version, ok := ix.Version(key); ok != stored[j] || ok && version != uint64(j) {
				t.Fatalf("step %d: Version of key %d = %d, %t; want %d, %t", step, j, version, ok, j, stored[j])
			}
		}
	}
}

// TestVectorsOfReplacedDocuments changes how many vectors the documents have in each field.
func TestVectorsOfReplacedDocuments(t *testing.T) {
	const flat = " VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
	ix, r := newIndex(t, "SCHEMA a"+flat+" b"+flat+" c"+flat), rand.New(rand.NewPCG(1, 2))
	var counts [4][3]int
	for step := range 300 {
		i, d := r.IntN(len(counts)), Document{Values: make([]Value, 3)}
		for f := range d.Values {
			counts[i][f] = r.IntN(4)
			d.Values[f] = Value{Present: true, Vectors: slices.Repeat([][]byte{make([]byte, 8)}, counts[i][f])}
		}
		if put(t, ix, strconv.Itoa(i), d); r.IntN(4) == 0 {
			ix.Delete(strconv.Itoa(i))
			counts[i] = [3]int{}
		}
		for f := range d.Values {
			var got [4]int
			v, total := ix.fields[f].vectors, 0
			(&vectorSet{ix, f, ix.live}).Iterate(func(id uint32) bool {
				o := v.owners.at(id)
				if j, _ := strconv.Atoi(ix.docs.at(o.doc).key); int(o.nth) == got[j] && v.index.Has(id) {
					got[j]++
				}
				total++
				return true
			})
			if want := [4]int{counts[0][f], counts[1][f], counts[2][f], counts[3][f]}; got != want || total != v.index.Len() || total != v.owners.len() {
				t.Fatalf("step %d, field %d: vectors by document = %v, want %v; %d listed, %d indexed", step, f, got, want, total, v.index.Len())
			}
		}
	}
}

func TestBytesMatchesHeap(t *testing.T) {
	before := heap()
	ix, r := newIndex(t, mixed), rand.New(rand.NewPCG(1, 2))
	for i := range 5000 {
		put(t, ix, fmt.Sprint("doc:", i), novel(r))
	}
	if used, estimate := heap()-before, ix.Bytes(); estimate < used*8/10 || estimate > used*13/10 {
		t.Errorf("Bytes = %d, but the heap grew by %d", estimate, used)
	}
}

func TestGraphSurvivesUpdatesAndRestarts(t *testing.T) {
	const vectorField = " VECTOR HNSW 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2"
	fill := func(ix *Index, text string) {
		for i := range 200 {
			blob := searchmodel.Blob([2]float32{float32(i), 1})
			put(t, ix, fmt.Sprint(i), hash(text, blob, blob))
		}
	}
	ix := newIndex(t, "SCHEMA t TEXT u"+vectorField+" v"+vectorField)
	fill(ix, "old")
	link(ix)
	if fill(ix, "new"); ix.Backlog() != 0 {
		t.Errorf("backlog after changing only text = %d, want 0", ix.Backlog())
	}
	var file bytes.Buffer
	if err := ix.SaveGraphs(&file); err != nil {
		t.Fatal(err)
	}
	restarted := newIndex(t, "SCHEMA t TEXT other TAG v"+vectorField)
	fill(restarted, "new")
	if err := restarted.LoadGraphs(bytes.NewReader(file.Bytes()[:file.Len()/4])); err == nil || restarted.Backlog() == 0 {
		t.Errorf("loading a truncated file: error %v, backlog %d; want both", err, restarted.Backlog())
	}
	if err := restarted.LoadGraphs(&file); err != nil || restarted.Backlog() != 0 {
		t.Errorf("loading: error %v, backlog %d; want neither", err, restarted.Backlog())
	}
}

func TestIndexingFailures(t *testing.T) {
	ix := newIndex(t, "SCHEMA n NUMERIC at GEO v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2")
	for want, d := range map[string]Document{
		"Invalid numeric value: 'nan'":                            hash("nan"),
		"Invalid numeric value: ''":                               hash(""),
		"Invalid geo string":                                      hash("1", "12"),
		"Invalid geo coordinates: 1.000000, 86.000000":            hash("1", "1, 86"),
		"Could not add vector with blob size 3 (expected size 8)": hash("1", "1 2", "abc"),
	} {
		if _, err := ix.Analyze(d); err == nil || err.Error() != want {
			t.Errorf("Analyze(%v) = %v, want %s", d.Values, err, want)
		}
	}
}

func TestOptionsOfDefinition(t *testing.T) {
	for _, tt := range []struct {
		definition, value, query string
		want                     bool
	}{
		{"SCHEMA f TEXT INDEXEMPTY", "", `@f:""`, true},
		{"SCHEMA f TEXT INDEXEMPTY", "x", `@f:""`, false},
		{"SCHEMA f TEXT SORTABLE NOINDEX", "x", "x", false},
		{"SCHEMA f NUMERIC SORTABLE NOINDEX", "1", "@f:[1 1]", false},
		{"SCHEMA f GEO SORTABLE NOINDEX", "1,1", "@f:[1 1 1 m]", false},
		{"SCHEMA f TAG CASESENSITIVE", "Ab", "@f:{ab}", false},
		{"SCHEMA f TAG SEPARATOR ;", "a,b; c", `@f:{"a,b"} @f:{c}`, true},
		{"SCHEMA f TEXT", "xy", "x*", false},
		{"SCHEMA f TEXT", "running", "*run", false},
		{"SCHEMA f TEXT", "go on go", `"go go go"`, false},
		{"STOPWORDS 1 x SCHEMA f TEXT", "the x y", `"the y"`, true},
		{"NOOFFSETS SCHEMA f TEXT", "x y", `"y x"`, true},
		{"NOFIELDS SCHEMA f TEXT g TEXT", "x", "@g:x", true},
	} {
		ix := newIndex(t, tt.definition)
		put(t, ix, "k", hash(tt.value))
		if keys, _ := find(t, ix, tt.query); (len(keys) == 1) != tt.want {
			t.Errorf("%s with %q: %s found %q", tt.definition, tt.value, tt.query, keys)
		}
	}
}

func TestOrderIsByVersionThenKey(t *testing.T) {
	ix := newIndex(t, "SCHEMA f TAG")
	for i, key := range []string{"d", "c", "b", "a"} {
		d := hash("x," + key)
		d.Version = uint64(i / 2)
		put(t, ix, key, d)
	}
	if got, _ := find(t, ix, "@f:{x}"); !slices.Equal(got, []string{"c", "d", "a", "b"}) {
		t.Errorf("order = %q, want c d a b", got)
	}
	if got := ix.TagValues(0); !slices.Equal(got, []string{"a", "b", "c", "d", "x"}) {
		t.Errorf("TagValues = %q, want a b c d x", got)
	}
}

func TestExplosivePatternsFail(t *testing.T) {
	ix := newIndex(t, "SCHEMA f TEXT")
	for i := range 101 {
		put(t, ix, fmt.Sprint(i), hash(fmt.Sprint("word", i)))
	}
	for source, want := range map[string]string{
		"wo*":                              "Max prefix expansions limit was reached",
		strings.Repeat("*zz ", maxScans+1): "Query is too complex",
	} {
		if _, err := ix.Match(t.Context(), parse(t, ix, source), Options{}); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%.20s: error = %v, want %s", source, err, want)
		}
	}
}

func TestCancellationStopsIteration(t *testing.T) {
	ix := newIndex(t, "SCHEMA n NUMERIC")
	for i := range 3 * checkInterval {
		put(t, ix, fmt.Sprint(i), hash("1"))
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	m, err := ix.Match(ctx, parse(t, ix, "*"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	seen := 0
	err = m.Each(func(*Hit) error {
		seen++
		cancel()
		return nil
	})
	if !errors.Is(err, context.Canceled) || seen > checkInterval {
		t.Errorf("Each = %v after %d hits, want cancellation within %d", err, seen, checkInterval)
	}
}

// TestProximityCountsItsWork checks that cancellation can interrupt a quadratic comparison of positions.
func TestProximityCountsItsWork(t *testing.T) {
	const n = 400
	ix := newIndex(t, "SCHEMA f TEXT NOSTEM")
	put(t, ix, "k", hash(strings.Repeat("x ", n)+strings.Repeat("z ", 2*n)+"y"))
	if keys, work := find(t, ix, "@f:(x "+strings.Repeat("y ", n)+")=>{$slop:0}"); len(keys) != 0 || work < n*n/16 {
		t.Errorf("found %q in %d steps, want nothing in at least %d", keys, work, n*n/16)
	}
}

// TestConcurrentReaders lets the race detector check that queries and Analyze change nothing.
func TestConcurrentReaders(t *testing.T) {
	ix, r := newIndex(t, mixed), rand.New(rand.NewPCG(1, 2))
	for i := range 2 * maxSmall {
		put(t, ix, fmt.Sprint(i), novel(r))
	}
	var readers sync.WaitGroup
	for range 3 {
		d := novel(r)
		readers.Go(func() {
			_, err := ix.Analyze(d)
			keys, _ := find(t, ix, `("shared words"|run) @tag:{al*} -@n<0 @at:[1 2 3 km]`)
			if ix.Link(); err != nil || len(keys) != ix.Stats().Documents {
				t.Errorf("found %d of %d documents; Analyze returned %v", len(keys), ix.Len(), err)
			}
		})
	}
	readers.Wait()
}
