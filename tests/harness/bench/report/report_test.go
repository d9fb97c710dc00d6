//go:build linux

package report

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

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

func TestGoalNamesTheBaseline(t *testing.T) {
	if got, want := goal(&bench.Comparison{Higher: true, Goal: 1, Versus: bench.Baseline}), "≥ 1× baseline"; got != want {
		t.Errorf("got %q, want %q", got, want)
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

func results() *bench.Results {
	return &bench.Results{
		Conditions: bench.Conditions{Commit: "abc", Rounds: 3, Hypervisor: "KVM", Steal: 0.02, Versions: map[string]string{"etcd": "3.4"}},
		Comparisons: []bench.Comparison{
			{Table: "Rates", What: "SET", Higher: true, Goal: 0.8, Rounds: map[string][]float64{
				peers.RaftKV: {60, 90, 70}, peers.RedisAlways: {100, 100, 100}, peers.Etcd: {10, 10, 10},
			}},
			{Table: "Stalls", What: "audit", Goal: 50, Absolute: true, Rounds: map[string][]float64{peers.RaftKV: {20, 30, 70}, bench.Baseline: {200, 300, 350}}},
			{Table: "Rates", What: "GET", Rounds: map[string][]float64{peers.RaftKV: {50}, peers.RedisAlways: {100}}},
		},
		LeftOut: []string{"echo: as asked"},
		Failed:  []string{"bulk: it broke"},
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
	wantLines(t, strings.Join(strings.Fields(got.String()), " "), "commit abc", "hypervisor: KVM, steal time 2.0 %", "etcd: 3.4",
		"LEFT OUT: echo: as asked", "FAILED: bulk: it broke", "GET 1 50.0 100 0.50 – – – –")
}

// Each table has its own rows, and columns only for the systems that they measured.
func TestWrite(t *testing.T) {
	dir := t.TempDir()
	if err := Write(dir, results()); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][]string{
		"results.json": {`"table": "Stalls"`},
		"report.md": {
			"## Rates\n\n|  | rounds | RaftKV | Redis 7.0 | ratio | etcd | ratio | goal | met |\n",
			"| SET | 3 | 70.0 (60.0–90.0) | 100 | 0.70 (0.60–0.90) | 10.0 | 7.00 (6.00–9.00) | ≥ 0.8× | NO |\n| GET | 1 |",
			"## Stalls\n\n|  | rounds | RaftKV | baseline | ratio | goal | met |\n",
			"| audit | 3 | 30.0 (20.0–70.0) | 300 | 0.10 (0.10–0.20) | ≤ 50 | yes |\n",
		},
	} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		wantLines(t, string(text), want...)
	}
}
