//go:build linux && nightly

package bench_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench"
	"github.com/raftkv/raftkv/tests/harness/bench/echo"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
	"github.com/raftkv/raftkv/tests/harness/bench/report"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestMain also runs the echo server, because the benchmark re-executes this binary for it.
func TestMain(m *testing.M) {
	if addr := os.Getenv(peers.EchoEnv); addr != "" {
		fmt.Fprintln(os.Stderr, echo.Serve(addr))
		os.Exit(1)
	}
	os.Exit(proc.Main(m))
}

// disk makes a directory next to the default one of make bench, because a test's temporary
// directory may be in memory.
func disk(t *testing.T) string {
	t.Helper()
	if err := os.MkdirAll("results", 0o755); err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("results", "smoke-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if _, err := bench.Filesystem(dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestSmoke runs all parts with minimal load, against everything but etcd.
func TestSmoke(t *testing.T) {
	valkey, err := filepath.Abs("../../../.build/valkey/usr/bin") // where make deps unpacks it
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", os.Getenv("PATH")+":"+valkey)
	for _, program := range []string{"redis-server", "redis-benchmark", "valkey-server", peers.Redis8, peers.Valkey9, "cc", "strace"} {
		if _, err := peers.Find(program); err != nil {
			t.Fatalf("%v: run make deps", err)
		}
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	slow, err := proc.Binary("slowdisk")
	proc.Must(t, err)
	var progress strings.Builder
	res, err := bench.Run(t.Context(), bench.Options{
		Out: &progress, RaftKV: proc.Build(t), Self: self, Work: disk(t), Rounds: 1, Without: []string{peers.Etcd, peers.RedisEverysec},
		Slow: slow, Delays: []time.Duration{0, time.Millisecond},
		Scale: bench.Scale{
			Long: 50 * time.Millisecond, Turn: 20 * time.Millisecond, Keys: 1000, Million: 2000, Many: 4000, Kills: 1, PeerKills: 1,
			Window: 200 * time.Millisecond, Rate: 500, Around: 300 * time.Millisecond, Waiting: 20, Idle: 200 * time.Millisecond,
			Steady: 100 * time.Millisecond, Conns: 5, Brief: 20 * time.Millisecond, Bulk: 2000, Huge: 2e6,
		},
	})
	if err != nil {
		t.Fatalf("%v\n%s", err, progress.String())
	}
	if len(res.Failed) > 0 {
		t.Fatalf("%q\n%s", res.Failed, progress.String())
	}
	t.Log(progress.String())
	checkComparisons(t, res)
	checkShapes(t, res)
	checkDisks(t, res)
	checkRest(t, res)
	for _, v := range bench.Judge(res) {
		if against := strings.HasSuffix(v.What, "etcd"); v.Measured == against {
			t.Errorf("%s: measured %t", v.What, v.Measured)
		}
	}
	checkReport(t, res)
}

// comparisonTables has a phrase from the title of each kind of table.
var comparisonTables = []string{
	"CPU per request in µs, leader", "CPU per request in µs, follower", "Context switches per request",
	"Requests per second, one node", "Requests per second, three nodes", "ZADD at ten times the size",
	"CPU per request of the busiest node", "Large data", "Resident memory at rest", "A round trip of",
	"JSON and Bloom filters: requests per second", "JSON and Bloom filters: resident memory",
	"vectors of 128 dimensions", "vectors of 768 dimensions", "Queries that match",
}

// checkComparisons expects figures of RaftKV in every table, and a verdict and a second peer where they
// apply. A row whose measurement fails is listed in res.Failed.
func checkComparisons(t *testing.T, res *bench.Results) {
	for _, title := range comparisonTables {
		if !slices.ContainsFunc(res.Comparisons, func(c bench.Comparison) bool {
			_, measured := c.Figure(peers.RaftKV)
			return measured && strings.Contains(c.Table, title)
		}) {
			t.Errorf("no table %q with a figure of RaftKV", title)
		}
	}
	for _, c := range res.Comparisons {
		if _, judged := c.Met(); judged != (c.Goal != 0) || !c.Absolute && c.SecondPeer() == "" {
			t.Errorf("%+v", c)
		}
	}
}

// checkShapes expects a throughput of every shape and system that took part.
func checkShapes(t *testing.T, res *bench.Results) {
	systems := map[string]int{}
	for i := range res.Shapes {
		r := &res.Shapes[i]
		if len(r.Rounds) != 1 || r.PerSecond() <= 0 || r.Rounds[0].P50 <= 0 {
			t.Errorf("%s %s: %+v", r.Shape.Name, r.System, r.Rounds)
		}
		systems[r.System]++
	}
	if systems[peers.RedisAlways] != 86 || systems[peers.Echo] != 14 || systems[peers.RaftKV] != 86 {
		t.Errorf("shapes by system: %v", systems)
	}
}

// checkDisks expects results and per-process costs for each load on RaftKV, Redis and Valkey, and
// for write loads on Redis with replicas.
func checkDisks(t *testing.T, res *bench.Results) {
	counted := !slices.ContainsFunc(res.LeftOut, func(line string) bool { return strings.HasPrefix(line, "system calls") })
	processes := map[string]int{peers.RaftKV: 3, peers.RedisAlways: 1, peers.RedisWait: 3, peers.Valkey: 1}
	for i, d := range res.Disks {
		if len(d.Shapes) != 3*8+6 {
			t.Errorf("%s: %d results", d.Description(), len(d.Shapes))
		}
		for _, r := range d.Shapes {
			if costs := r.Costs(); r.PerSecond() <= 0 || len(costs) != processes[r.System] || costs[0].CPU <= 0 {
				t.Errorf("%s, %s %s: %+v", d.Description(), r.Shape.Name, r.System, r.Rounds)
			}
			if counted && i == 0 && r.System == peers.RaftKV && (len(r.Calls) != 3 || r.Calls[0] <= 0) {
				t.Errorf("%s: system calls %v", r.Shape.Name, r.Calls)
			}
		}
	}
	if len(res.Disks) != 2 || len(res.Rest) != 4 || res.Conditions.WakeUp[1] <= 0 {
		t.Errorf("%d disks, %d processes at rest, wake-ups of %v µs", len(res.Disks), len(res.Rest), res.Conditions.WakeUp)
	}
}

// checkRest checks the remaining parts.
func checkRest(t *testing.T, res *bench.Results) {
	for i := range res.Costs {
		if c := &res.Costs[i]; c.System != peers.Echo && c.Rounds[0].Written < float64(c.Shape.Size) {
			t.Errorf("%s %s: %.0f bytes written for values of %d", c.System, c.Shape.Name, c.Rounds[0].Written, c.Shape.Size)
		}
	}
	checkSyncs(t, res)
	for _, m := range res.Memory {
		if m.Resident < m.Empty || m.Empty < 1<<20 {
			t.Errorf("memory: %+v", m)
		}
	}
	for _, g := range res.Growth {
		if _, ok := g.Slope(); !ok {
			t.Errorf("growth: %+v", g)
		}
	}
	for _, o := range res.Overwritten {
		if o.Steady < 1<<20 || o.Highest < o.Steady || o.Restarted < 1<<20 || o.PerSecond <= 0 {
			t.Errorf("overwrites: %+v", o)
		}
	}
	for _, s := range res.Snapshots {
		if with := s.With[0]; len(s.Took) == 0 || with.Count == 0 || with.P999 < with.P50 {
			t.Errorf("snapshot: %+v", s)
		}
	}
	if len(res.Memory) != 2 || len(res.Cold) != 4 || len(res.Snapshots) != 2 || len(res.Failovers) != 2 || len(res.Growth) != 21 || len(res.Encrypted) != 8 || len(res.Waiting) != 2 || len(res.Known) != 2 {
		t.Errorf("memory %d, cold %d, snapshots %d, failovers %d, growth %d, TLS %d, waiting %d, known scripts %d",
			len(res.Memory), len(res.Cold), len(res.Snapshots), len(res.Failovers), len(res.Growth), len(res.Encrypted), len(res.Waiting), len(res.Known))
	}
	before, after := 0, 0
	for _, p := range res.Around {
		if p.At < 0 {
			before++
		} else {
			after++
		}
	}
	if before == 0 || after == 0 {
		t.Errorf("%d writes before the kill, %d after it", before, after)
	}
}

// checkSyncs expects disk syncs for all three shapes on both persistent systems.
func checkSyncs(t *testing.T, res *bench.Results) {
	if len(res.Syncs) != 6 {
		t.Errorf("waits for the disk were counted %d times, want 6", len(res.Syncs))
	}
	for _, s := range res.Syncs {
		if s.Syncs <= 0 {
			t.Errorf("%s: no wait for the disk in %s", s.System, s.Shape)
		}
	}
}

// checkReport expects all files, and figures in them.
func checkReport(t *testing.T, res *bench.Results) {
	dir := filepath.Join(t.TempDir(), "report")
	if err := report.Write(dir, res); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"report.md": "| SET c=50 P=16 | ", "speed.md": "| SET, 50 clients, pipelines of 16 | ", "results.json": `"per_second"`,
		"throughput.svg": "RaftKV", "throughput.png": "PNG", "kill.svg": "seconds after the kill", "kill.png": "PNG",
		"snapshot.svg": "RaftKV with a snapshot", "snapshot.png": "PNG",
	} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Error(err)
		} else if !strings.Contains(string(text), want) {
			t.Errorf("%s holds no %q", name, want)
		}
	}
}
