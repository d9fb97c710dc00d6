package fsm

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Late samples, deletions and restarts leave many small chunks equal to a map.
func TestSeriesMatchesAMap(t *testing.T) {
	r, rng, model := newRig(t), rand.New(rand.NewPCG(1, 2)), map[int]int{}
	r.do("TS.CREATE k CHUNK_SIZE 48 DUPLICATE_POLICY SUM")
	for i := range 3000 {
		from := rng.IntN(i + 1)
		to := from + rng.IntN(1<<rng.IntN(9))
		switch n := rng.IntN(100); {
		case n < 2:
			before := len(model)
			maps.DeleteFunc(model, func(time, _ int) bool { return from <= time && time <= to })
			r.want("TS.DEL", r.do(fmt.Sprint("TS.DEL k ", from, to)), fmt.Sprint(":", before-len(model)))
		case n < 3:
			r.m = r.copy()
		case n < 90:
			time := []int{i, from}[rng.IntN(2)]
			model[time] += n + 1
			r.do(fmt.Sprint("TS.ADD k ", time, n+1))
		default:
			var rows []string
			for _, time := range slices.Sorted(maps.Keys(model)) {
				if from <= time && time <= to {
					rows = append(rows, fmt.Sprintf(" *2 :%d +%d", time, model[time]))
				}
			}
			r.want("TS.RANGE", r.reads(fmt.Sprint("TS.RANGE k ", from, to)), fmt.Sprint("*", len(rows), strings.Join(rows, "")))
			slices.Reverse(rows)
			r.want("TS.REVRANGE", r.reads(fmt.Sprint("TS.REVRANGE k ", from, to)), fmt.Sprint("*", len(rows), strings.Join(rows, "")))
		}
	}
}

// addSamples appends n samples to a key, a second apart.
func (r *rig) addSamples(key string, n int, value func(i int) float64) {
	for first := 1; first <= n; first += 1000 {
		args := []string{"TS.MADD"}
		for i := first; i < first+1000 && i <= n; i++ {
			args = append(args, key, strconv.Itoa(1000*i), strconv.FormatFloat(value(i), 'f', -1, 64))
		}
		r.run(args...)
	}
}

func TestRetentionFreesChunks(t *testing.T) {
	r := newRig(t)
	r.do("TS.CREATE k RETENTION 5000")
	r.addSamples("k", 20_000, func(i int) float64 { return float64(i) })
	r.want("the oldest sample", r.reads("TS.RANGE k - + COUNT 1"), "*1 *2 :19995000 +19995")
	if r.m.Bytes() > 4000 {
		t.Errorf("six samples take %d bytes", r.m.Bytes())
	}
}

// The goals are within 15% of what the module takes.
func TestBytesPerSample(t *testing.T) {
	const n = 100_000
	rng := rand.New(rand.NewPCG(1, 2))
	for _, tt := range []struct {
		name   string
		value  func(int) float64
		module float64
	}{
		{"a constant", func(int) float64 { return 1 }, 0.34},
		{"a counter", func(i int) float64 { return float64(i) }, 1.7},
		{"random floats", func(int) float64 { return rng.Float64() }, 7.6},
	} {
		r := newRig(t)
		r.do("TS.CREATE k")
		r.addSamples("k", n, tt.value)
		counted, inHeap := float64(r.m.Bytes())/n, float64(r.m.keys.Footprint().Bytes)/n
		if t.Logf("%s: %.2f bytes counted, %.2f in pages", tt.name, counted, inHeap); max(counted, inHeap) > 1.15*tt.module {
			t.Errorf("%s takes %.2f bytes per sample, and the module %.2f", tt.name, max(counted, inHeap), tt.module)
		}
	}
}

func TestBytesPerSeries(t *testing.T) {
	const n = 20_000
	r := newRig(t)
	for i := range n {
		r.do(fmt.Sprintf("TS.ADD series:%012d * 1", i))
	}
	counted, inPages := r.m.Bytes()/n, r.m.keys.Footprint().Bytes/n
	with := heapInUse()
	r.do("FLUSHALL")
	t.Logf("%d bytes counted, %d in pages, %d in the heap", counted, inPages, (with-heapInUse())/n)
	if max(counted, inPages) >= 400 {
		t.Errorf("a series of one sample takes %d bytes", max(counted, inPages))
	}
}

func TestLabelIndexFollowsTheKeys(t *testing.T) {
	r := newRig(t)
	check := func(what, want string) {
		t.Helper()
		r.want(what, r.reads("TS.QUERYINDEX x=1"), want)
		loaded := &rig{t: t, m: r.copy(), now: r.now}
		r.want(what+", loaded", loaded.reads("TS.QUERYINDEX x=1"), want)
		indexed := func(m *Machine) int { return m.view(0).CountLabeled([]byte("x"), []byte("1")) }
		if got, want := indexed(r.m), indexed(loaded.m); got != want {
			t.Errorf("%s: the index has %d records, and after loading %d", what, got, want)
		}
	}
	for _, step := range [][2]string{
		{"TS.CREATE a LABELS x 1 x 1", "*1 $1 a"}, {"COPY a b", "*2 $1 a $1 b"}, {"RENAME a c", "*2 $1 b $1 c"},
		{"TS.ALTER b LABELS x 2", "*1 $1 c"}, {"TS.ALTER b LABELS y 2 x 1", "*2 $1 b $1 c"}, {"MOVE b 1", "*1 $1 c"},
		{"SWAPDB 0 1", "*1 $1 b"}, {"SET b text", "*0"}, {"SWAPDB 0 1", "*1 $1 c"}, {"TS.ADD d 1 1 LABELS x 1", "*2 $1 c $1 d"},
		{"DEL d", "*1 $1 c"}, {"TS.CREATE e LABELS x 1", "*2 $1 c $1 e"}, {"PEXPIRE e 10", "*2 $1 c $1 e"},
	} {
		r.do(step[0])
		check(step[0], step[1])
	}
	r.now += 20
	r.do("SET other key")
	check("after expiry", "*1 $1 c")
	r.set(system.ScriptMaxSteps, 100_000)
	r.eval(`redis.call('TS.ALTER', 'c', 'LABELS', 'x', 2) redis.call('TS.CREATE', 'f', 'LABELS', 'x', 1) redis.call('DEL', 'c')
		while true do end`)
	check("after a rollback", "*1 $1 c")
	r.do("FLUSHDB")
	check("after FLUSHDB", "*0")
}

func TestRulesWriteTheirDestinations(t *testing.T) {
	r := newRig(t)
	r.do("TS.CREATE raw", "TS.CREATE sums", "TS.CREATERULE raw sums AGGREGATION sum 10", "TS.ADD raw 1 1")
	exec := func(watches []entry.Watch) string {
		return r.apply(entry.Proposal{Atomic: true, Watches: watches, Commands: writes("SET k v")})[0]
	}
	watches := r.watch(0, "sums")
	r.do("TS.ADD raw 2 2")
	r.want("WATCH while the bucket is open", exec(watches), "*1 +OK")
	r.set(system.ScriptMaxSteps, 100_000)
	r.eval(`redis.call('TS.ADD', 'raw', 3, 100) redis.call('TS.ADD', 'raw', 50, 1) redis.call('RENAME', 'sums', 'gone') while true do end`)
	r.want("after a rollback", r.reads("TS.GET sums", "TS.GET sums LATEST"), "*0 *2 :0 +3")
	r.m = r.copy()
	watches = r.watch(0, "sums")
	r.do("TS.ADD raw 31 5")
	r.want("WATCH when the bucket closes", exec(watches), "*-1")
	r.do("TS.ADD raw 15 4")
	r.want("a late sample in a later bucket", r.reads("TS.GET sums"), "*2 :10 +4")
	if count, link := r.m.CrossSlotLinks(); count != 1 || len(link.From)+len(link.To) != len("rawsums") {
		t.Errorf("got %d links across slots, such as %+v", count, link)
	}
	r.do("RENAME raw {a}raw", "RENAME sums {a}sums", "TS.ADD {a}raw 41 1")
	r.want("after RENAME", r.reads("TS.GET {a}sums"), "*2 :30 +5")
	if count, _ := r.m.CrossSlotLinks(); count != 0 {
		t.Errorf("got %d links across slots, want 0", count)
	}
	r.do("COPY {a}sums copy", "RENAME copy {a}sums", "TS.ADD {a}raw 51 1")
	r.want("a copy has no source", r.reads("TS.GET {a}sums"), "*2 :30 +5")
}

func TestSeriesLimits(t *testing.T) {
	r := newRig(t)
	r.do("TS.ADD gap 0 1 LABELS a 1", "TS.ADD gap 9223372036854775807 1", "TS.CREATE long", "TS.CREATE d", "TS.CREATERULE long d AGGREGATION avg 1000000000")
	r.addSamples("long", 20_000, func(int) float64 { return 1 })
	r.do("TS.CREATE full")
	for i := range 256 {
		r.do(fmt.Sprint("TS.CREATE d", i), fmt.Sprintf("TS.CREATERULE full d%d AGGREGATION min 1", i))
	}
	r.do("TS.CREATE spare", "TS.CREATE "+strings.Repeat("n", 5000))
	before := r.reads("DEBUG DIGEST")
	for _, tt := range [][2]string{
		{"TS.RANGE gap - + AGGREGATION sum 1 EMPTY", "10 million values"},
		{"TS.MREVRANGE - + AGGREGATION twa 1 EMPTY FILTER a=1", "10 million values"},
		{"TS.QUERYINDEX" + strings.Repeat(" a=1", 1025), "1,024 filters"},
		{"TS.CREATE k LABELS" + strings.Repeat(" a 1", 1025), "1,024 labels"},
		{"TS.ALTER long LABELS a " + strings.Repeat("v", 1<<20), "1,024 labels"},
		{"TS.CREATERULE full spare AGGREGATION min 1", "256 compaction rules"},
		{"TS.CREATERULE long " + strings.Repeat("n", 5000) + " AGGREGATION min 1", "4 KB"},
		{"RENAME d " + strings.Repeat("m", 5000), "4 KB"},
		{"TS.MADD" + strings.Repeat(" long 1500 1", 30_000), "500 million steps"},
		{"TS.INCRBY k 1 TIMESTAMP -1", "nonnegative"},
	} {
		if got := r.do(tt[0]); !strings.HasPrefix(got, "-ERR TSDB") || !strings.Contains(got, tt[1]) {
			t.Errorf("%.60s: got %.200q, want %q", tt[0], got, tt[1])
		}
	}
	r.want("the data", r.reads("DEBUG DIGEST"), before)
	r.want("EMPTY with COUNT", r.reads("TS.RANGE gap - + COUNT 2 AGGREGATION sum 1 EMPTY"), "*2 *2 :0 +1 *2 :1 +0")
}

// Each bucket needs the nearest numbers on both sides, which must not take a pass over the NaNs between them.
func TestWeightedAverageCrossesNaNsOnce(t *testing.T) {
	const n = 20_000
	r := newRig(t)
	r.do("TS.ADD k 0 0")
	r.addSamples("k", n, func(i int) float64 {
		if i == n {
			return 1
		}
		return math.NaN()
	})
	for _, name := range []string{"TS.RANGE", "TS.REVRANGE"} {
		args, v := words(name+" k - + AGGREGATION twa 1000 EMPTY"), r.m.view(0)
		c, _ := r.m.commands.Find(args, feature.Newest)
		w := resp.NewWriter(2, nil)
		if err := c.RunRead(v, args, w); err != nil || v.Steps > 200*n || !strings.HasPrefix(short(w), fmt.Sprint("*", n+1)) {
			t.Errorf("%s: got %.40q and %v in %d steps", name, short(w), err, v.Steps)
		}
	}
}

// The keys of a TS.MADD are prefetched in groups, which may begin or end with any kind of key.
func TestBatchOfManyKeys(t *testing.T) {
	r := newRig(t)
	r.do("TS.CREATE a", "TS.CREATE b", "SET string x", "RPUSH list x")
	keys := []string{"a", "a", "absent", "b", "string", "list", "b"}
	call, want := "TS.MADD", 0
	for i := range 120 {
		key := keys[i%len(keys)]
		if call += fmt.Sprintf(" %s %d 1", key, i); len(key) == 1 {
			want++
		}
	}
	if got := strings.Count(r.do(call), "-ERR"); got != 120-want {
		t.Errorf("got %d errors, want %d", got, 120-want)
	}
	r.want("the last sample", r.do("TS.GET a"), "*2 :119 +1")
}

func TestEffectsHaveTheTimeOfSamples(t *testing.T) {
	r := newRig(t)
	r.m.EnableBacklog(1 << 20)
	snap, feed, err := r.m.Follow(backlog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	snap.Release()
	defer feed.Close()
	r.do("TS.ADD a * 1", "TS.INCRBY b 2 LABELS x 1", "TS.DECRBY b 1 TIMESTAMP *", "TS.MADD a * 9 absent 1 1 b 5 3", "TS.ADD a * 2")
	r.do("TS.CREATE c", "TS.MADD b 6 1 c * 4")
	var got []string
	for c, err := feed.Next(); c != nil && err == nil; c, err = feed.Next() {
		got = append(got, string(bytes.Join(c.Args(nil), []byte(" "))))
	}
	want := "TS.ADD a NOW 1; TS.INCRBY b 2 TIMESTAMP NOW LABELS x 1; TS.DECRBY b 1 TIMESTAMP NOW; TS.MADD b 5 3; " +
		"TS.CREATE c; TS.MADD b 6 1 c NOW 4"
	r.want("the effects", strings.Join(got, "; "), strings.ReplaceAll(want, "NOW", fmt.Sprint(r.now)))
}
