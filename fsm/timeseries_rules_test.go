package fsm

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/tests/support/cputime"
)

func TestRangesFollowTheManual(t *testing.T) {
	r := newRig(t)
	r.do("TS.ADD k 1 1", "TS.MADD k 2 2 k 3 3", "TS.ADD gap 10 1", "TS.ADD gap 100 2", "TS.ADD count 1 1", "TS.ADD nan 1 5", "TS.MADD nan 11 nan nan 21 7")
	for _, tt := range []struct{ call, want string }{
		{"TS.REVRANGE k - + AGGREGATION last 10", "*1 *2 :0 +3"},
		{"TS.REVRANGE k - + AGGREGATION first 10", "*1 *2 :0 +1"},
		{"TS.RANGE gap 30 59 AGGREGATION last 10 EMPTY", "*3 *2 :30 +1 *2 :40 +1 *2 :50 +1"},
		{"TS.REVRANGE gap 80 200 AGGREGATION last 10 EMPTY", "*3 *2 :100 +2 *2 :90 +1 *2 :80 +1"},
		{"TS.RANGE gap 0 29 AGGREGATION sum 10 EMPTY", "*2 *2 :10 +1 *2 :20 +0"},
		{"TS.RANGE gap - + FILTER_BY_VALUE 1 1 AGGREGATION twa 10 EMPTY", "*1 *2 :10 +1"},
		{"TS.REVRANGE nan - + AGGREGATION last 10 EMPTY", "*3 *2 :20 +7 *2 :10 +5 *2 :0 +5"},
		{"TS.RANGE nan 10 19 AGGREGATION last,countnan 10", "*1 *3 :10 +5 +1"},
		{"TS.RANGE count - +", "*1 *2 :1 +1"},
	} {
		r.want(tt.call, r.reads(tt.call), tt.want)
	}
}

func TestRuleOutlivesTheRetention(t *testing.T) {
	for _, rewritten := range []int{4500, 4400} {
		r := newRig(t)
		r.do("TS.CREATE k RETENTION 500000 DUPLICATE_POLICY LAST CHUNK_SIZE 48", "TS.CREATE d", "TS.CREATERULE k d AGGREGATION count 5000000")
		r.addSamples("k", 4500, func(i int) float64 { return float64(i) })
		r.do(fmt.Sprint("TS.ADD k ", 1000*rewritten, " 0"))
		r.want("the count", r.reads("TS.GET d LATEST"), "*2 :0 +4500")
	}
}

func TestLateSampleSkipsNaNs(t *testing.T) {
	r := newRig(t)
	r.do("TS.CREATE k", "TS.CREATE d", "TS.CREATERULE k d AGGREGATION sum 10", "TS.MADD k 1 1 k 2 nan k 11 1")
	r.m.EnableBacklog(1 << 20)
	snap, feed, err := r.m.Follow(backlog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	snap.Release()
	defer feed.Close()
	r.do("TS.ADD k 3 5")
	r.want("the sum", r.reads("TS.GET d"), "*2 :0 +6")
	r.do("TS.ADD k 13 nan", "TS.ADD k 12 2", "TS.ADD k 20 0")
	var got []string
	for c, err := feed.Next(); c != nil && err == nil; c, err = feed.Next() {
		if text := string(bytes.Join(c.Args(nil), []byte(" "))); strings.HasPrefix(text, "TS.") {
			got = append(got, text)
		}
	}
	r.want("the effects for a Redis replica", strings.Join(got, "; "),
		"TS.ADD k 3 5; TS.ADD d 0 6 ON_DUPLICATE LAST; TS.ADD k 13 nan; TS.ADD k 12 2; TS.ADD k 20 0; TS.ADD d 10 3 ON_DUPLICATE LAST")
}

// With late samples, NaNs, a short retention and restarts, each destination equals a range of a series that keeps all samples.
func TestRulesMatchRanges(t *testing.T) {
	kinds := strings.Fields("min max sum avg count first last range std.p var.s countnan countall")
	r, rng := newRig(t), rand.New(rand.NewPCG(1, 2))
	r.do("TS.CREATE k RETENTION 40 CHUNK_SIZE 48 DUPLICATE_POLICY LAST", "TS.CREATE all DUPLICATE_POLICY LAST")
	for _, kind := range kinds {
		r.do("TS.CREATE "+kind+":d", "TS.CREATERULE k "+kind+":d AGGREGATION "+kind+" 150")
	}
	for i := range 3000 {
		time, value := i/2, fmt.Sprint(rng.IntN(100))
		if rng.IntN(5) == 0 {
			time = max(time-rng.IntN(35), 0)
		}
		if rng.IntN(20) == 0 {
			value = "nan"
		}
		if r.do(fmt.Sprint("TS.MADD k ", time, " ", value, " all ", time, " ", value)); rng.IntN(100) == 0 {
			r.m = r.copy()
		}
	}
	for _, kind := range kinds {
		r.want(kind, r.reads("TS.RANGE "+kind+":d 0 1349"), r.reads("TS.RANGE all 0 1349 AGGREGATION "+kind+" 150"))
	}
}

func TestRewritingTheNewestSampleReadsNoBucket(t *testing.T) {
	const samples = 40_000
	cost := func(withRule bool) time.Duration {
		r := newRig(t)
		if r.do("TS.CREATE k", "TS.CREATE d"); withRule {
			r.do("TS.CREATERULE k d AGGREGATION sum 1000000000")
		}
		r.addSamples("k", samples, func(i int) float64 { return float64(i % 100) })
		calls := slices.Repeat([]string{fmt.Sprint("TS.INCRBY k 1 TIMESTAMP ", 1000*samples)}, 150)
		return cputime.Best(5, func() { r.do(calls...) })
	}
	with, without := cost(true), cost(false)
	if t.Logf("150 TS.INCRBY take %v with a rule, and %v without", with, without); with > 10*without+5*time.Millisecond {
		t.Error("each call reads the bucket")
	}
}

func TestLabelsOfAllSeries(t *testing.T) {
	r := newRig(t)
	r.do("TS.CREATE a LABELS x 1 y 1 x 2", "TS.CREATE b LABELS z 1 x 1", "TS.CREATE c", "TS.CREATE gone LABELS w 1", "PEXPIRE gone 5")
	r.now += 10
	r.want("the names", r.do("TS.QUERYLABELS LABELS"), "*3 $1 x $1 y $1 z")
	r.want("the values", r.do("TS.QUERYLABELS VALUES x"), "*2 $1 1 $1 2")
	for i := range 3000 {
		r.do(fmt.Sprint("TS.CREATE many:", i, " LABELS n ", i%1000))
	}
	count, _, _ := strings.Cut(r.do("TS.QUERYLABELS VALUES n"), " ")
	r.want("many values", count, "*1000")
}

// A shorter retention can leave a whole bucket for the rules to aggregate. No single command may have to do that.
func TestRulesTakeOverABacklogInParts(t *testing.T) {
	const samples, rules = 100_000, 20
	r := newRig(t)
	r.do("TS.CREATE k DUPLICATE_POLICY LAST")
	for i := range rules {
		r.do(fmt.Sprint("TS.CREATE d", i), fmt.Sprintf("TS.CREATERULE k d%d AGGREGATION count 1000000000", i))
	}
	r.addSamples("k", samples, func(i int) float64 { return float64(i * i % 1009) })
	r.do("TS.ALTER k RETENTION 5000")
	full, n := r.m.Bytes(), samples
	for ; r.m.Bytes() > full/10 && n < 2*samples; n++ {
		before := r.m.Bytes()
		if r.do(fmt.Sprint("TS.ADD k ", 1000*(n+1), " ", n*n%1009)); before-r.m.Bytes() > full/4 {
			t.Fatalf("one sample has trimmed %d of %d bytes", before-r.m.Bytes(), full)
		}
		if r.m.Bytes() < before {
			r.do(fmt.Sprint("TS.ADD k ", 1000*n, " 0"))
			r.want("the count", r.reads("TS.GET d0 LATEST"), fmt.Sprint("*2 :0 +", n+1))
		}
	}
	if r.m.Bytes() > full/10 {
		t.Errorf("%d of %d bytes remain", r.m.Bytes(), full)
	}
}

// The nearest sample that passes a filter may be anywhere in the series.
func TestFilteredNeighborsMakeALongRead(t *testing.T) {
	r := newRig(t)
	r.do("TS.CREATE k")
	r.addSamples("k", 50_000, func(int) float64 { return 1 })
	for options, want := range map[string]bool{"last 10 EMPTY": true, "sum 10 EMPTY": true, "twa 10": true, "sum 10": false} {
		line := "TS.RANGE k 49000000 49000100 FILTER_BY_VALUE 5 6 AGGREGATION " + options
		if got := r.m.IsLongRead(&entry.Proposal{Commands: writes(line)}); got != want {
			t.Errorf("%s: long is %v, want %v", line, got, want)
		}
	}
}
