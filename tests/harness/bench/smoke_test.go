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
	for _, program := range []string{"redis-server", "redis-benchmark", "perf", peers.Redis8, peers.Valkey9, peers.Kvrocks} {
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
		Out: &progress, RaftKV: proc.Build(t), Self: self, Work: disk(t), Rounds: 1, Without: []string{peers.Etcd},
		Slow: slow,
		Scale: bench.Scale{
			Long: 50 * time.Millisecond, Turn: 20 * time.Millisecond, Keys: 1000, Million: 2000, Kills: 1,
			Window: 200 * time.Millisecond, Rate: 500, Clients: 20, Settle: 20 * time.Millisecond,
			Steady: 100 * time.Millisecond, Conns: 5, Brief: 20 * time.Millisecond, Bulk: 2000, Huge: 2e6, Multiplexed: 20 * time.Millisecond,
			Tiering:     bench.TieringScale{Memory: 256 << 20, Keys: 2000, Size: 4096, Turn: 20 * time.Millisecond},
			Collections: bench.CollectionsScale{Memory: 128 << 20, Data: 32 << 20, Turn: 20 * time.Millisecond},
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
	checkReport(t, res)
}

// comparisonTables has a phrase from the title of each kind of table.
var comparisonTables = []string{
	"CPU per request in µs, leader", "CPU per request in µs, follower", "Requests per second, three nodes",
	"the slowest stage", "the critical path", "each stage", "relative to the model",
	"Resident bytes per client", "Seconds from a cold start", "p99.9 in ms", "Resident memory in MiB", "Failover", "with disks of",
	"CPU per request of the busiest node", "Large data", "Resident memory at rest", "A round trip of",
	"in flight, 0 ms between nodes, at the leader", "in flight, 2 ms between nodes, at a follower",
	"JSON and Bloom filters: requests per second", "JSON and Bloom filters: resident memory",
	"vectors of 128 dimensions", "vectors of 768 dimensions", "Queries that match",
	"Routing, with groups of 1", "Routing, with groups of 3", "Routing: time of a pipeline",
	"MiB: throughput", "MiB: latency in ms", "MiB: disk use", "Data tiering: resident memory",
	"skewed over all keys: throughput", "a working set that fits: throughput",
}

// checkComparisons expects figures of RaftKV in every table, and a verdict and a peer where they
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
		if _, judged := c.Met(); judged != (c.Goal != 0) || !c.Absolute && len(c.Rounds) < 2 && !strings.HasSuffix(c.Table, "follower") &&
			!strings.HasPrefix(c.Table, "Routing") {
			t.Errorf("%+v", c)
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
		"report.md": "| SET, 50 clients, pipelines of 16 | ", "results.json": `"rounds"`,
	} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Error(err)
		} else if !strings.Contains(string(text), want) {
			t.Errorf("%s holds no %q", name, want)
		}
	}
}
