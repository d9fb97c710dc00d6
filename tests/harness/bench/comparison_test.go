//go:build linux

package bench

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

func TestComparisonRatio(t *testing.T) {
	tests := []struct {
		name        string
		row         Comparison
		ours, redis []float64
		want        Estimate
		met         bool
	}{
		{"drift cancels", Comparison{Higher: true, Goal: 0.5}, []float64{5, 20, 30}, []float64{10, 40, 20}, Estimate{0.5, 0.5, 1.5}, true},
		{"too slow", Comparison{Higher: true, Goal: 0.8}, []float64{5}, []float64{10}, Estimate{0.5, 0.5, 0.5}, false},
		{"a rare snapshot counts", Comparison{Mean: true, Goal: 1.15}, []float64{1, 1, 4}, []float64{1, 1, 1}, Estimate{2, 1, 4}, false},
		{"a rare rewrite counts", Comparison{Mean: true, Goal: 0.9}, []float64{1, 1, 1}, []float64{1, 4, 1}, Estimate{0.5, 0.25, 1}, true},
		{"failed and missing rounds", Comparison{Goal: 1}, []float64{0, 4, 9}, []float64{1, 2}, Estimate{2, 2, 2}, false},
		{"absolute", Comparison{Goal: 50, Absolute: true}, []float64{60}, []float64{600}, Estimate{0.1, 0.1, 0.1}, false},
	}
	for _, test := range tests {
		c := test.row
		c.Rounds = map[string][]float64{peers.RaftKV: test.ours, peers.RedisAlways: test.redis}
		got, _ := c.Ratio(peers.RedisAlways)
		if met, ok := c.Met(); got != test.want || met != test.met || !ok {
			t.Errorf("%s: got %v, met %t, judged %t; want %v, met %t", test.name, got, met, ok, test.want, test.met)
		}
	}
}

func TestRecordKeepsRoundsAligned(t *testing.T) {
	var res Results
	res.record(restartTime, peers.RaftKV, 1, 3)
	res.record(restartTime, peers.Redis8, 0, 4)
	res.record(restartTime, peers.Valkey9, 0, 5)
	c := &res.Comparisons[0]
	if got, want := c.Rounds[peers.RaftKV], []float64{0, 3}; len(res.Comparisons) != 1 || !slices.Equal(got, want) {
		t.Errorf("got %d rows and the rounds %v, want 1 and %v", len(res.Comparisons), got, want)
	}
	if _, ok := c.Met(); ok {
		t.Error("a ratio was judged without Redis 7.0")
	}
	for higher, want := range map[bool]string{false: peers.Redis8, true: peers.Valkey9} {
		if c.Higher = higher; c.SecondPeer() != want {
			t.Errorf("higher is better: %t; got the second peer %q, want %q", higher, c.SecondPeer(), want)
		}
	}
}

func TestAFailedTurnKeepsTheOtherResults(t *testing.T) {
	var turns []string
	var saved int
	st := &rotation{runner: &runner{res: &Results{}, turns: 3, Options: Options{Out: io.Discard, Save: func(res *Results) { saved = len(res.Comparisons) }}}}
	st.interleave(t.Context(), "SET", []contender{{column: "a"}, {column: "b"}, {column: "c"}}, func(c contender, round int) error {
		if turns = append(turns, c.column); c.column == "b" && round == 1 {
			return errors.New("no leader")
		}
		st.res.record(restartTime, c.column, round, 1)
		return nil
	})
	if got, want := strings.Join(turns, ""), "abccbaac"; got != want || saved != 1 {
		t.Errorf("got the turns %s and %d saved rows, want %s and 1", got, saved, want)
	}
	if want := []string{"b, SET, round 2: no leader"}; !slices.Equal(st.res.Failed, want) {
		t.Errorf("got the failures %q, want %q", st.res.Failed, want)
	}
}

func TestRequestRows(t *testing.T) {
	cluster := turnCost{1000, []Cost{{CPU: 9, Switches: 7}, {CPU: 2, Switches: 3}, {CPU: 4, Switches: 5}}}
	redis := turnCost{2000, []Cost{{CPU: 5, Switches: 2}}}
	for _, test := range []struct {
		setup setup
		got   turnCost
		want  []float64
	}{
		{setup{}, cluster, []float64{9, 3, 1000, 7, 4}},
		{setup{}, redis, []float64{5, 5, 2000, 2, 2}},
		{setup{single: true}, redis, []float64{2000}},
	} {
		rows := requestLoad{}.rows(FullScale.shape(loneSET), test.setup, test.got)
		if got := each(rows, func(m measured) float64 { return m.value }); !slices.Equal(got, test.want) {
			t.Errorf("%+v, %+v: got %v, want %v", test.setup, test.got, got, test.want)
		}
	}
}

// TestComparisonGoals pins the goals of the parts "requests" and "bulk".
func TestComparisonGoals(t *testing.T) {
	var got strings.Builder
	for _, l := range requestLoads {
		fmt.Fprintln(&got, FullScale.shape(l.shape).Name, l.command, l.cpu, l.three)
	}
	for _, c := range []Comparison{bulkLoad, restartTime, importTime, installMemory, restartStall, auditStall, keysStall, hugeSET} {
		fmt.Fprint(&got, c.Goal, " ", c.Absolute, ";")
	}
	const want = `GET c=50 P=1  1.15 0
GET c=50 P=16  0.9 0
SET c=1 P=1  0 0.5
SET c=50 P=1  1.15 0.8
SET c=50 P=16  0.9 0.9
SET c=50 P=16 INCR counter:%r 0.9 0
SET c=50 P=16 HSET big f:%r %v 0.9 0
SET c=50 P=16 ZADD big %r m:%r 0.9 0
SET c=50 P=16 LPUSH list %v 0.9 0
SET 4 KB c=50 P=1  1.25 0
SET 1 MB c=4 P=1  1.25 0
1.25 false;1 false;3 false;1.15 true;50 true;50 true;50 true;5 true;`
	if got.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", got.String(), want)
	}
}
