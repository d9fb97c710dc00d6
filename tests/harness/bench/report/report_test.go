//go:build linux

package report

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

func TestNumbers(t *testing.T) {
	for value, want := range map[float64]string{0: "0", 999.4: "999", 1000: "1,000", 1234567.8: "1,234,568", 100000: "100,000"} {
		if got := thousands(value); got != want {
			t.Errorf("thousands(%v) = %s, want %s", value, got, want)
		}
	}
	for value, want := range map[float64]string{0.123: "0.12", 9.876: "9.88", 12.34: "12.3", 4321: "4,321"} {
		if got := short(value); got != want {
			t.Errorf("short(%v) = %s, want %s", value, got, want)
		}
	}
}

func TestTable(t *testing.T) {
	table := &table{title: "Title", header: []string{"what", "µs", "n"}, notes: []string{"a note"}}
	table.add("a|b", "1", "–")
	table.add("longer one", "22,222", "3")
	const text = `
Title

  what            µs  n
  a|b              1  –
  longer one  22,222  3
  a note
`
	const page = `## Title

| what | µs | n |
|---|--:|--:|
| a\|b | 1 | – |
| longer one | 22,222 | 3 |

a note

`
	var got bytes.Buffer
	if table.text(&got); got.String() != text {
		t.Errorf("text:\n%s\nwant:\n%s", got.String(), text)
	}
	got.Reset()
	if table.markdown(&got); got.String() != page {
		t.Errorf("Markdown:\n%s\nwant:\n%s", got.String(), page)
	}
}

// results returns a run with data from every part.
func results() *bench.Results {
	shape := bench.Shape{Name: "SET c=50 P=16", Part: "set", Command: "SET", Conns: 50, Pipeline: 16, Size: 64}
	ofType := func(command, group string) bench.Shape {
		return bench.Shape{Name: command + " c=50 P=16", Part: "types", Command: command, Group: group, Conns: 50, Pipeline: 16, Size: 64}
	}
	script := func(conns, pipeline int) bench.Shape {
		return bench.Shape{Name: fmt.Sprintf("lock c=%d P=%d", conns, pipeline), Part: "scripts", Command: "lock", Group: "script", Conns: conns, Pipeline: pipeline}
	}
	of := func(shape bench.Shape, system string, perSecond float64) bench.ShapeResult {
		return bench.ShapeResult{Shape: shape, System: system, Rounds: []bench.Round{{PerSecond: perSecond, P50: 1.5, P99: 3, CPU: 2, Written: 800}}}
	}
	curve := make([]float64, len(bench.Quantiles))
	for i := range curve {
		curve[i] = float64(i + 1)
	}
	distribution := []bench.Distribution{{Count: 9, P50: 1, P99: 2, P999: 3, Max: 4, Curve: curve}}
	costs := []bench.Cost{{CPU: 5, User: 2, Switches: 0.06}, {CPU: 2, User: 1.5, Switches: 0.04}}
	return &bench.Results{
		Conditions: bench.Conditions{
			Started: time.Date(2026, 11, 26, 17, 0, 0, 0, time.UTC), Commit: "abc", CPU: "Some CPU", Cores: 2, Rounds: 3, Filesystem: "ext4",
			Hypervisor: "KVM", Steal: 0.02, WakeUp: [2]float64{20, 45},
			Fdatasync: [2]float64{60, 61}, Versions: map[string]string{"etcd": "3.4"}, Idle: map[string]float64{peers.RaftKV: 0.08},
		},
		Shapes: []bench.ShapeResult{
			of(shape, peers.RaftKV, 120000), of(shape, peers.RedisAlways, 240000),
			of(ofType("HGET", "hash"), peers.RaftKV, 500), of(ofType("HGET", "hash"), peers.RedisAlways, 1000),
			of(ofType("HSET", "hash"), peers.RaftKV, 600), of(ofType("HSET", "hash"), peers.RedisAlways, 1000),
			of(ofType("ZADD", "sorted set"), peers.RaftKV, 700), of(ofType("ZADD", "sorted set"), peers.RedisAlways, 1000),
			of(script(1, 1), peers.RaftKV, 300), of(script(1, 1), peers.RedisAlways, 1000),
			of(script(50, 16), peers.RaftKV, 9000), of(script(50, 16), peers.RedisAlways, 10000),
		},
		Disks: []bench.Disk{{Delay: time.Millisecond, Shapes: []bench.ShapeResult{
			{Shape: shape, System: peers.RaftKV, Calls: []float64{0.25, 0.125}, Rounds: []bench.Round{
				{PerSecond: 90, Costs: costs}, {PerSecond: 50, Costs: costs}, {PerSecond: 60, Costs: costs},
			}},
			{Shape: shape, System: peers.RedisAlways, Rounds: []bench.Round{{PerSecond: 100}, {PerSecond: 100}, {PerSecond: 100}}},
			of(shape, peers.Valkey, 45),
		}}},
		Rest:      []bench.IdleUsage{{System: peers.RaftKV, Switches: 1200, Busy: 0.004}, {System: peers.RaftKV, Switches: 90, Busy: 0.001}},
		Costs:     []bench.ShapeResult{of(shape, peers.RaftKV, 1)},
		Syncs:     []bench.Syncs{{System: peers.RaftKV, Shape: shape.Name, PerSecond: 1000, Syncs: 60}},
		Memory:    []bench.MemoryUse{{System: peers.RaftKV, Keys: 1_000_000, Resident: 300 << 20}},
		Cold:      []bench.ColdStart{{System: peers.RaftKV, State: "after a snapshot", Keys: 1_000_000, Seconds: []float64{1, 2, 3}}},
		Snapshots: []bench.SnapshotLoad{{System: peers.RaftKV, Keys: 1_000_000, Rate: 4000, Without: distribution, With: distribution, Took: []float64{1}}},
		Failovers: []bench.Failover{{System: peers.RaftKV, Signal: bench.TermSignal, Next: []float64{8}, Gap: []float64{9}, Calls: 5, Errors: []string{"gone"}, Slowest: 12}},
		Around:    []bench.Point{{At: -0.5, Latency: 1}, {At: 0, Latency: 900}},
		Growth:    []bench.Growth{{System: peers.RaftKV, Of: "keys", Figure: "SAVE in s", Few: 100, Many: 10_000, AtFew: []float64{2}, AtMany: []float64{20}}},
		Overwritten: []bench.Overwritten{
			{System: peers.RaftKV, Keys: 1000, Size: 200, Steady: 360 << 20, Highest: 450 << 20, Restarted: 270 << 20},
			{System: peers.RedisAlways, Keys: 1000, Size: 200, Steady: 300 << 20, Highest: 300 << 20, Restarted: 300 << 20},
		},
		Encrypted: []bench.Encrypted{{Shape: shape, System: peers.RaftKV, Plain: []bench.Round{{PerSecond: 10, CPU: 1}}, TLS: []bench.Round{{PerSecond: 8, CPU: 1.5}}}},
		Known:     []bench.KnownScripts{{System: peers.RaftKV, Scripts: 10_000, Size: 500, Bytes: 15 << 20}},
		LeftOut:   []string{"etcd: there is none"},
		Failed:    []string{"growth: it broke"},
	}
}

// wantLines fails the test for each line that text does not contain.
func wantLines(t *testing.T, text string, lines ...string) {
	t.Helper()
	for _, line := range lines {
		if !strings.Contains(text, line) {
			t.Errorf("no %q in:\n%s", line, text)
		}
	}
}

func TestText(t *testing.T) {
	var got bytes.Buffer
	Text(&got, results())
	wantLines(t, strings.Join(strings.Fields(got.String()), " "),
		"SET c=50 P=16 120,000 (1.50) 240,000 (1.50) 0.50 – – – – –", "ZADD sorted set 700 (1.50; 2.00) 1,000 (1.50; 2.00) 0.70", "HSET c=50 P=16, ratio to Redis always ≥ 0.60 0.60 yes",
		"SET c=50 P=16 RaftKV 2.00 10.0 3.33", // CPU; 800 bytes written for 16 and 64; a third of it per node
		"SET c=50 P=16 RaftKV 60.0 1,000 60.0", "RaftKV 1,000,000 0 300 0 0 315", "RaftKV 1,000,000 after a snapshot 2.00 3.00",
		"RaftKV 1,000,000 4,000 with 1.00 2.00 3.00 4.00 1.00", "RaftKV SIGTERM 1 8.00 8.00 8.00 9.00 9.00 5 1 12.0", "go-redis, SIGTERM: gone",
		"100 to 10,000 keys SAVE in s RaftKV 2.00 20.0 10.00 0.50", "SET c=50 P=16 RaftKV 10 (1.00) 8 (1.50) 0.80", "LEFT OUT: etcd: there is none", "FAILED: growth: it broke", "SET c=50 P=16, ratio to Redis always, 1 ms added to each fsync ≥ 1.00 0.60 NO",
		"0.90 0.50 0.60", "Hypervisor: KVM, steal time 2.0 %. A wake-up takes 20 µs, after 1 ms of sleep 45 µs.",
		"of one core, idle: RaftKV 8 %")
}

func TestSpeed(t *testing.T) {
	var got bytes.Buffer
	Speed(&got, results())
	wantLines(t, got.String(), "<!-- speed: begin; printed by make bench -->\n2026-11-26, commit abc: Some CPU,\n2 cores", "| SET, 50 clients, pipelines of 16 | 120,000 | 240,000 | 0.50 | – | – |",
		"| hash: HGET | 500 | 0.50 |\n| hash: HSET | 600 | 0.60 |\n| sorted set: ZADD | 700 | 0.70 |\n\n<!-- speed of types: end -->", "SIGTERM of the leader, 1 times: next write after 8 ms in the median",
		"| lock | 300 (0.30) | – | 9,000 (0.90) |\n\n- memory of 10,000 known scripts of 500 bytes: RaftKV 15.0 MB, each node\n<!-- speed of scripts: end -->")
}

func TestSpeedOnDisks(t *testing.T) {
	var got bytes.Buffer
	Speed(&got, results())
	wantLines(t, got.String(), "Ratios, 1 ms added to each fsync; median of 3 rounds", "| load | RaftKV per second | to Redis always | goal |\n", "| load | to Valkey always |",
		"| SET, 50 clients, pipelines of 16 | 60 | 0.60 (0.50–0.90) | 1.00 |\n", "| SET, 50 clients, pipelines of 16 | 2.00 (2.00–2.00) |\n\n<!-- speed on disks: end -->",
		"| leader | 5.00 (2.00 + 3.00) | 0.060 | 0.250 |\n|  | follower | 2.00 (1.50 + 0.50) | 0.040 | 0.125 |",
		"| leader | 1,200 | 0.40 % |\n| follower | 90 | 0.10 % |\n\n<!-- cost of idle: end -->")
}

func TestSpeedOfSizes(t *testing.T) {
	var got bytes.Buffer
	Speed(&got, results())
	wantLines(t, got.String(), "| 1,000 values of 200 B, overwritten all the time | 360 | 300 | 1.20 |\n| the highest meanwhile | 450 | 300 | 1.50 |\n| after a restart | 270 | 300 | 0.90 |",
		"<!-- memory: end -->\n<!-- growth: begin", "| 100 to 10,000 keys | SAVE in s | RaftKV | 2.00 | 20.0 | 10.00 | 0.50 |")
}

// These loads are measured one system at a time, but must still get one row each.
func TestSpeedOfWaiting(t *testing.T) {
	res := &bench.Results{Waiting: []bench.Waiting{{System: peers.RaftKV, Clients: 1000, Bytes: 4096_000, Before: 0.01, Busy: 0.02}}}
	for i, system := range []string{peers.RaftKV, peers.RedisAlways} {
		for _, name := range []string{"one", "two"} {
			res.Shapes = append(res.Shapes, bench.ShapeResult{
				Shape: bench.Shape{Name: name, Part: "waiting"}, System: system, Rounds: []bench.Round{{PerSecond: float64(100 * (i + 1)), P50: 1, P99: 2}},
			})
		}
	}
	var got bytes.Buffer
	Speed(&got, res)
	const row = " | 100 | 1.00, 2.00 | 200 | 1.00, 2.00 | 0.50 |\n"
	wantLines(t, got.String(), ":|\n| one"+row+"| two"+row+"\n- 1,000 blocked clients: RaftKV 4.0 KB each, 2.0 % of a core (1.0 % without them)\n")
}

func TestComparisons(t *testing.T) {
	res := &bench.Results{Comparisons: []bench.Comparison{
		{Table: "Rates", What: "SET", Higher: true, Goal: 0.8, Rounds: map[string][]float64{
			peers.RaftKV: {60, 90, 70}, peers.RedisAlways: {100, 100, 100}, peers.Redis8: {120, 120, 120}, peers.Valkey9: {140, 140, 140},
		}},
		{Table: "Stalls", What: "audit", Goal: 50, Absolute: true, Rounds: map[string][]float64{peers.RaftKV: {20, 30, 70}}},
	}}
	var got bytes.Buffer
	Speed(&got, res)
	wantLines(t, got.String(), "| SET | 70.0 | 100 | 0.70 (0.60–0.90) | 140 (Valkey 9.1) | 0.50 (0.43–0.64) | ≥ 0.8× | NO |\n",
		"| audit | 30.0 (20.0–70.0) | – | – | – | – | ≤ 50 | yes |\n", "Medians of 3 rounds")

	res.Comparisons[1].Rounds[bench.Baseline] = []float64{200, 300, 350}
	got.Reset()
	Speed(&got, res)
	wantLines(t, got.String(), "| met | baseline | ratio |\n", "| NO | – | – |\n", "| yes | 300 | 0.10 (0.10–0.20) |\n")
}

func TestPictures(t *testing.T) {
	dir := t.TempDir()
	pictures, err := drawAll(dir, results())
	if err != nil {
		t.Fatal(err)
	}
	if len(pictures) != 3 {
		t.Errorf("%d pictures, want 3", len(pictures))
	}
	for name, want := range map[string]string{"throughput": "120,000", "kill": "seconds after the kill", "snapshot": "99.9 %"} {
		svg, err := os.ReadFile(filepath.Join(dir, name+".svg"))
		if err != nil {
			t.Fatal(err)
		}
		wantLines(t, string(svg), want)
		if png, err := os.Stat(filepath.Join(dir, name+".png")); err != nil || png.Size() < 1000 {
			t.Errorf("%s.png: %v, %v", name, png, err)
		}
	}
}

// A run of one part draws and shows only that.
func TestSkippedPartsAreOmitted(t *testing.T) {
	res := &bench.Results{Memory: results().Memory}
	dir := t.TempDir()
	if err := Write(dir, res); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"throughput.svg", "kill.svg", "snapshot.svg"} {
		if _, err := os.Stat(filepath.Join(dir, name)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s is there: %v", name, err)
		}
	}
	if all := tables(res); len(all) != 1 {
		t.Errorf("%d tables, want 1", len(all))
	}
}
