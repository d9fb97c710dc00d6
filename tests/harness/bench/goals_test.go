//go:build linux

package bench

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// goalNamed returns the verdict whose description starts with words.
func goalNamed(t *testing.T, res *Results, words string) Verdict {
	t.Helper()
	for _, v := range Judge(res) {
		if strings.HasPrefix(v.What, words) {
			return v
		}
	}
	t.Fatalf("there is no goal %q", words)
	return Verdict{}
}

func TestJudge(t *testing.T) {
	shape := func(name, system string, perSecond ...float64) ShapeResult {
		return ShapeResult{Shape: Shape{Name: name}, System: system, Rounds: rounds(perSecond...)}
	}
	distributions := func(p999 ...float64) (all []Distribution) {
		for _, p := range p999 {
			all = append(all, Distribution{P999: p})
		}
		return all
	}
	twentyKills := make([]float64, 20)
	for i := range twentyKills {
		twentyKills[i] = 900
	}
	twentyKills[3] = 5000 // one outlier of twenty is above p95
	res := &Results{
		Disks: []Disk{
			{Shapes: []ShapeResult{shape(loneSET, peers.RaftKV, 50), shape(loneSET, peers.RedisAlways, 100), shape(loneSET, peers.RedisWait, 40)}},
			{Delay: time.Millisecond, Shapes: []ShapeResult{shape(loneSET, peers.RaftKV, 7, 6, 9), shape(loneSET, peers.RedisAlways, 10, 10, 10)}},
		},
		Rest: []IdleUsage{{peers.RaftKV, 250, 0.004}, {peers.RaftKV, 90, 0.001}, {peers.RaftKV, 80, 0.002}, {peers.RedisAlways, 999, 1}},
		Shapes: []ShapeResult{
			shape("SET c=50 P=1", peers.RaftKV, 59, 60, 61),
			shape("SET c=50 P=1", peers.Etcd, 12.1, 12.1, 12.1),
			shape("GET c=50 P=1", peers.RaftKV, 80), shape("GET c=50 P=1", peers.Echo, 100),
		},
		Memory:    []MemoryUse{{System: peers.RaftKV, Keys: 10, Resident: 1101}, {System: peers.RedisAlways, Keys: 10, Resident: 1000}},
		Snapshots: []SnapshotLoad{{System: peers.RedisAlways, With: distributions(9), Without: distributions(1)}, {System: peers.RaftKV, With: distributions(4, 2, 30), Without: distributions(2, 2, 3)}},
		Failovers: []Failover{
			{System: peers.Etcd, Signal: KillSignal, Next: []float64{9000}},
			{System: peers.RaftKV, Signal: KillSignal, Next: twentyKills},
			{System: peers.RaftKV, Signal: TermSignal, Next: []float64{10, 160}, Calls: 7, Errors: []string{"x"}},
		},
		Growth:      []Growth{{System: peers.RaftKV, Of: ofKeys, Figure: "GET per second", AtFew: []float64{10, 10}, AtMany: []float64{8, 9}}},
		Overwritten: []Overwritten{{Steady: 140, Restarted: 90}, {Steady: 100, Restarted: 100}},
		Encrypted: []Encrypted{
			{Shape: Shape{Name: "GET c=50 P=16"}, System: peers.RaftKV, Plain: rounds(10, 10), TLS: rounds(6, 6)},
			{Shape: Shape{Name: "GET c=50 P=16"}, System: peers.RedisAlways, Plain: rounds(20, 20), TLS: rounds(10, 10)},
			{Shape: Shape{Name: "SET c=50 P=16"}, System: peers.RaftKV, Plain: rounds(10), TLS: rounds(6)},
		},
	}
	for _, tt := range []struct {
		goal  string
		value float64
		met   bool
	}{
		{"SET c=1 P=1, ratio to Redis always, the disk as", 0.5, true},
		{"SET c=1 P=1, ratio to Redis with WAIT 2, the disk as", 1.25, false},
		{"SET c=1 P=1, ratio to Redis always, 1 ms", 0.7, false},
		{"at rest, context switches, leader", 250, false},
		{"at rest, share of a core, follower", 0.2, true},
		{"SET c=50 P=1, ratio to etcd", 60 / 12.1, false},
		{"GET c=50 P=1, ratio to redcon", 0.8, false},
		{"memory per key", 1.101, false},
		{"memory under steady", 1.4, false},
		{"memory after a restart", 0.9, true},
		{"p99.9 of SETs", 2, true},
		{"kill -9", 900, true},
		{"SIGTERM", 160, false},
		{"errors that", 1, false},
		{"GET with many keys", 0.85, true},
		{"GET c=50 P=16 with TLS and ACLs", 1.2, true},
	} {
		v := goalNamed(t, res, tt.goal)
		if !v.Measured || math.Abs(v.Value-tt.value) > 1e-9 || v.Met != tt.met {
			t.Errorf("%s: measured %t, %v, met %t; want %v, %t", tt.goal, v.Measured, v.Value, v.Met, tt.value, tt.met)
		}
	}
	for _, words := range []string{"SET c=50 P=1, ratio to Redis", "GET c=200 P=1, ratio to etcd", "SET with many keys", "SET c=50 P=16 with TLS and ACLs"} {
		if v := goalNamed(t, res, words); v.Measured || v.Met {
			t.Errorf("%s was not run: measured %t, met %t", words, v.Measured, v.Met)
		}
	}
}

// TestGoals pins every goal and its threshold.
func TestGoals(t *testing.T) {
	var all []string
	for _, g := range Goals() {
		all = append(all, g.What+" "+g.Wanted())
	}
	const want = `SET c=1 P=1, ratio to Redis always, the disk as it is ≥ 0.50
SET c=50 P=1, ratio to Redis always, the disk as it is ≥ 0.80
SET c=50 P=16, ratio to Redis always, the disk as it is ≥ 0.90
GET c=50 P=1, ratio to Redis always, the disk as it is ≥ 0.80
GET c=50 P=16, ratio to Redis always, the disk as it is ≥ 1.00
MIX c=50 P=1, ratio to Redis always, the disk as it is ≥ 0.75
SET 4 KB c=50 P=1, ratio to Redis always, the disk as it is ≥ 0.75
SET 1 MB c=4 P=1, ratio to Redis always, the disk as it is ≥ 0.60
SET c=1 P=1, ratio to Redis with WAIT 2, the disk as it is ≥ 1.50
SET c=50 P=1, ratio to Redis with WAIT 2, the disk as it is ≥ 1.50
SET c=50 P=16, ratio to Redis with WAIT 2, the disk as it is ≥ 1.50
SET 4 KB c=50 P=1, ratio to Redis with WAIT 2, the disk as it is ≥ 1.50
SET 1 MB c=4 P=1, ratio to Redis with WAIT 2, the disk as it is ≥ 1.50
SET c=1 P=1, ratio to Redis always, 1 ms added to each fsync ≥ 0.80
SET c=50 P=1, ratio to Redis always, 1 ms added to each fsync ≥ 0.90
SET c=50 P=16, ratio to Redis always, 1 ms added to each fsync ≥ 1.00
GET c=50 P=1, ratio to Redis always, 1 ms added to each fsync ≥ 0.80
GET c=50 P=16, ratio to Redis always, 1 ms added to each fsync ≥ 1.00
MIX c=50 P=1, ratio to Redis always, 1 ms added to each fsync ≥ 0.90
SET 4 KB c=50 P=1, ratio to Redis always, 1 ms added to each fsync ≥ 0.90
SET 1 MB c=4 P=1, ratio to Redis always, 1 ms added to each fsync ≥ 0.80
SET c=1 P=1, ratio to Redis with WAIT 2, 1 ms added to each fsync ≥ 1.50
SET c=50 P=1, ratio to Redis with WAIT 2, 1 ms added to each fsync ≥ 1.50
SET c=50 P=16, ratio to Redis with WAIT 2, 1 ms added to each fsync ≥ 1.50
SET 4 KB c=50 P=1, ratio to Redis with WAIT 2, 1 ms added to each fsync ≥ 1.50
SET 1 MB c=4 P=1, ratio to Redis with WAIT 2, 1 ms added to each fsync ≥ 1.50
at rest, context switches, leader ≤ 200 a second
at rest, share of a core, leader ≤ 0.50 %
at rest, context switches, follower ≤ 200 a second
at rest, share of a core, follower ≤ 0.50 %
SET c=200 P=1, ratio to redcon echo ≥ 0.75
SET c=50 P=128, ratio to Redis always ≥ 1.00
GET c=50 P=1, ratio to redcon echo ≥ 0.85
GET c=200 P=1, ratio to redcon echo ≥ 0.85
GET c=50 P=128, ratio to Redis always ≥ 0.80
SET c=50 P=1, ratio to etcd ≥ 5.00
SET c=200 P=1, ratio to etcd ≥ 5.00
GET c=50 P=1, ratio to etcd ≥ 4.00
GET c=200 P=1, ratio to etcd ≥ 3.00
memory per key, ratio to Redis ≤ 1.10
memory under steady overwrites, ratio to Redis ≤ 1.30
memory after a restart, ratio to Redis ≤ 1.30
p99.9 of SETs with a snapshot in progress, ratio to without ≤ 2.00
kill -9 of the leader to the next write, p95 ≤ 1000 ms
SIGTERM of the leader to the next leader's first write, p95 ≤ 150 ms
errors that a go-redis cluster client saw meanwhile ≤ 0
SET with many keys, ratio to with few ≥ 0.80
GET with many keys, ratio to with few ≥ 0.80
SET c=50 P=1 with TLS and ACLs by without, ratio to Redis's ≥ 0.90
GET c=50 P=1 with TLS and ACLs by without, ratio to Redis's ≥ 0.90
SET c=50 P=16 with TLS and ACLs by without, ratio to Redis's ≥ 0.90
GET c=50 P=16 with TLS and ACLs by without, ratio to Redis's ≥ 0.90
SET c=50 P=1, ratio to the leader, at a follower ≥ 0.80
GET c=50 P=1, ratio to the leader, at a follower ≥ 0.90
LPUSH to BRPOP, one at a time, p50, ratio to a SET's ≤ 1.50
LPUSH to BRPOP c=50, ratio to Redis always ≥ 0.60
PUBLISH to 1, ratio to Redis always ≥ 0.80
PUBLISH to 100, ratio to Redis always ≥ 0.80
PUBLISH to 1000, ratio to Redis always ≥ 0.80
SET beside 1,000 clients that track other keys, ratio to SET beside nobody ≥ 0.90
SET beside notifications of all events, ratio to SET beside nobody ≥ 0.90
script that does INCR of one key c=50 P=1, ratio to INCR ≥ 0.50
release of a lock c=1 P=1, ratio to Redis always by that of SET ≥ 0.80
release of a lock c=50 P=1, ratio to Redis always by that of SET ≥ 0.80
release of a lock c=50 P=16, ratio to Redis always by that of SET ≥ 0.80
token bucket c=1 P=1, ratio to Redis always by that of SET ≥ 0.80
token bucket c=50 P=1, ratio to Redis always by that of SET ≥ 0.80
token bucket c=50 P=16, ratio to Redis always by that of SET ≥ 0.80
next job of a queue c=1 P=1, ratio to Redis always by that of SET ≥ 0.80
next job of a queue c=50 P=1, ratio to Redis always by that of SET ≥ 0.80
next job of a queue c=50 P=16, ratio to Redis always by that of SET ≥ 0.80
1,000 calls c=1 P=1, ratio to Redis always by that of SET ≥ 0.80
1,000 calls c=50 P=1, ratio to Redis always by that of SET ≥ 0.80
1,000 calls c=50 P=16, ratio to Redis always by that of SET ≥ 0.80
`
	types := all[strings.Count(want, "\n"):]
	if got := strings.Join(all[:len(all)-len(types)], "\n") + "\n"; got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	if len(types) != len(typedLoads) || len(types) < 44 {
		t.Fatalf("%d goals for the %d loads of types; there were 44", len(types), len(typedLoads))
	}
	// The target is 60% of Redis for each type's main commands, and 50% for ranges of 100 except in
	// streams.
	for i, load := range typedLoads {
		limit := "0.60"
		if strings.Contains(load.label, " of 100") && load.group != "stream" {
			limit = "0.50"
		}
		if want := load.label + " c=50 P=16, ratio to Redis always ≥ " + limit; types[i] != want {
			t.Errorf("got %q, want %q", types[i], want)
		}
	}
	// A goal for an unmeasured shape could never be met.
	scale := FullScale
	names := map[string]bool{}
	for _, s := range scale.shapes() {
		names[s.Name] = true
	}
	for _, g := range Goals() {
		if shape, _, ok := strings.Cut(g.What, ", ratio to "); ok && strings.Contains(shape, "c=") && !names[strings.TrimSuffix(shape, " with TLS and ACLs by without")] {
			t.Errorf("no shape is called %s", shape)
		}
	}
}
