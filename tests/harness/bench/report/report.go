//go:build linux

package report

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/bench"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// Text writes conditions and tables for a terminal.
func Text(w io.Writer, res *bench.Results) {
	fmt.Fprintln(w)
	for _, line := range conditions(&res.Conditions) {
		fmt.Fprintln(w, line)
	}
	for _, line := range remarks(res) {
		fmt.Fprintln(w, line)
	}
	for _, t := range tables(res) {
		t.text(w)
	}
}

// Write puts report.md, speed.md, results.json and the pictures into a directory.
func Write(dir string, res *bench.Results) error {
	if err := WriteTables(dir, res); err != nil { // first, so a failed picture loses nothing
		return err
	}
	pictures, err := drawAll(dir, res)
	if err != nil {
		return err
	}
	return write(dir, res, pictures)
}

// WriteTables is like Write without the pictures. It is cheap enough to call during a run.
func WriteTables(dir string, res *bench.Results) error { return write(dir, res, nil) }

func write(dir string, res *bench.Results, pictures []picture) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	raw, err := json.MarshalIndent(struct {
		*bench.Results
		Goals []bench.Verdict `json:"goals"`
	}{res, bench.Judge(res)}, "", "  ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "results.json"), append(raw, '\n'), 0o644); err != nil {
		return err
	}
	var page bytes.Buffer
	markdown(&page, res, pictures)
	var speed bytes.Buffer
	Speed(&speed, res)
	for name, text := range map[string][]byte{"report.md": page.Bytes(), "speed.md": speed.Bytes()} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

func markdown(w io.Writer, res *bench.Results, pictures []picture) {
	fmt.Fprintf(w, "# RaftKV measured, %s\n\n", res.Conditions.Started.Format("2006-01-02 15:04"))
	for _, line := range append(conditions(&res.Conditions), remarks(res)...) {
		fmt.Fprintf(w, "- %s\n", line)
	}
	fmt.Fprintln(w)
	for _, p := range pictures {
		fmt.Fprintf(w, "![%s](%s.svg)\n\n", p.title, p.name)
	}
	for _, t := range tables(res) {
		t.markdown(w)
	}
}

// conditions formats the run's conditions, one per line.
func conditions(c *bench.Conditions) []string {
	lines := []string{
		fmt.Sprintf("%s, commit %s, %s, %d rounds, %.0f s, parts: %s", c.Started.Format("2006-01-02 15:04"), c.Commit, c.Go, c.Rounds, c.Took,
			strings.Join(c.Parts, " ")),
		fmt.Sprintf("%s, %d cores, %.0f GB; %s; %s, fdatasync of 64 B %.0f µs before, %.0f µs after", c.CPU, c.Cores, c.MemoryGB, c.Kernel, c.Filesystem,
			c.Fdatasync[0], c.Fdatasync[1]),
		machine(c),
		fmt.Sprintf("load average %.2f at the start, others used %.0f %% of the cores", c.Load, 100*c.Busy),
		"clients and all servers share these cores; three nodes each of RaftKV (default flags) and etcd, one redis-server; all data on one disk",
	}
	for _, program := range sortedKeys(c.Versions) {
		lines = append(lines, program+": "+c.Versions[program])
	}
	if len(c.Idle) > 0 {
		var idle []string
		for _, system := range sortedKeys(c.Idle) {
			idle = append(idle, fmt.Sprintf("%s %.0f %%", names[system], 100*c.Idle[system]))
		}
		lines = append(lines, "of one core, idle: "+strings.Join(idle, ", "))
	}
	return lines
}

// remarks are notes that a reader must not miss.
func remarks(res *bench.Results) (lines []string) {
	for _, w := range res.Conditions.Warnings() {
		lines = append(lines, "WARNING: "+w)
	}
	for _, l := range res.LeftOut {
		lines = append(lines, "LEFT OUT: "+l)
	}
	for _, f := range res.Failed {
		lines = append(lines, "FAILED: "+f)
	}
	return lines
}

func sortedKeys[V any](m map[string]V) []string {
	var keys []string
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// Speed writes the summary tables in Markdown, each block between marker comments.
func Speed(w io.Writer, res *bench.Results) {
	t := &table{header: []string{"64 B values", "RaftKV, 3 nodes", "one Redis", "ratio", "etcd, 3 nodes", "ratio"}}
	for _, shape := range shapesOf(res.Shapes, "") {
		ours := bench.Find(res.Shapes, shape, peers.RaftKV)
		if ours.PerSecond() == 0 || ours.Shape.Part == "waiting" {
			continue
		}
		redis, etcd := bench.Find(res.Shapes, shape, peers.RedisAlways), bench.Find(res.Shapes, shape, peers.Etcd)
		t.add(ours.Shape.Description(), perSecond(ours), perSecond(redis), ratio(ours.Ratio(redis)), perSecond(etcd), ratio(ours.Ratio(etcd)))
	}
	for _, part := range []struct {
		mark  string
		table *table
		lines []string
	}{
		{"speed", t, inWords(res)},
		{"speed of types", speedOfTypes(res), nil},
		{"speed of waiting", speedOfWaiting(res), waitingCosts(res)},
		{"speed of scripts", speedOfScripts(res), scriptCosts(res)},
		{"speed of followers", speedOfFollowers(res), nil},
	} {
		if len(part.table.rows)+len(part.lines) == 0 {
			continue
		}
		fmt.Fprintf(w, "<!-- %s: begin; printed by make bench -->\n%s\n", part.mark, measured(&res.Conditions))
		if len(part.table.rows) > 0 {
			part.table.markdown(w)
		}
		for _, line := range part.lines {
			fmt.Fprintf(w, "- %s\n", line)
		}
		fmt.Fprintf(w, "<!-- %s: end -->\n", part.mark)
	}
	block(w, "comparison", &res.Conditions, comparisons(res)...)
	speedOnDisks(w, res)
	block(w, "cost of idle", &res.Conditions, idleUsage(res))
	block(w, "memory", &res.Conditions, memoryVersusRedis(res))
	block(w, "growth", &res.Conditions, growth(res))
}

// block writes tables with their titles as text. It writes nothing if all are empty.
func block(w io.Writer, mark string, c *bench.Conditions, tables ...*table) {
	if tables = slices.DeleteFunc(tables, func(t *table) bool { return len(t.rows) == 0 }); len(tables) == 0 {
		return
	}
	fmt.Fprintf(w, "<!-- %s: begin; printed by make bench -->\n%s\n", mark, where(c))
	for _, t := range tables {
		fmt.Fprintf(w, "%s:\n\n", t.title)
		(&table{header: t.header, rows: t.rows, notes: t.notes}).markdown(w)
	}
	fmt.Fprintf(w, "<!-- %s: end -->\n", mark)
}

// machine describes the virtualization overhead.
func machine(c *bench.Conditions) string {
	return fmt.Sprintf("Hypervisor: %s, steal time %.1f %%. A wake-up takes %.0f µs, after 1 ms of sleep %.0f µs.", c.Hypervisor, 100*c.Steal, c.WakeUp[0], c.WakeUp[1])
}

// where describes when and where the run took place.
func where(c *bench.Conditions) string {
	return fmt.Sprintf("%s, commit %s: %s,\n%d cores that clients and all nodes share, %s, fdatasync %.0f µs.\n%s\n",
		c.Started.Format("2006-01-02"), c.Commit, c.CPU, c.Cores, c.Filesystem, c.Fdatasync[0], machine(c))
}

// measured returns the caption of a throughput table.
func measured(c *bench.Conditions) string {
	return where(c) + fmt.Sprintf("Replies per second, medians of %d rounds.\n", c.Rounds)
}

// speedOfTypes returns a table with a row for each of the main commands of each type.
func speedOfTypes(res *bench.Results) *table {
	t := &table{header: []string{"50 clients, pipelines of 16", "RaftKV, 3 nodes", "ratio to Redis"}}
	for _, shape := range shapesOf(res.Shapes, "types") {
		ours := bench.Find(res.Shapes, shape, peers.RaftKV)
		if ours.PerSecond() == 0 {
			continue
		}
		t.add(ours.Shape.Group+": "+ours.Shape.Command, perSecond(ours), ratio(ours.Ratio(bench.Find(res.Shapes, shape, peers.RedisAlways))))
	}
	return t
}

// speedOfWaiting has a row for each load with blocked or subscribed clients.
func speedOfWaiting(res *bench.Results) *table {
	t := &table{header: []string{"load", "RaftKV, 3 nodes", "p50, p99 in ms", "one Redis", "p50, p99 in ms", "ratio"}}
	latency := func(r *bench.ShapeResult) string {
		if r == nil {
			return none
		}
		return short(r.Median(func(r bench.Round) float64 { return r.P50 })) + ", " + short(r.Median(func(r bench.Round) float64 { return r.P99 }))
	}
	for _, shape := range shapesOf(res.Shapes, "") {
		ours, redis := bench.Find(res.Shapes, shape, peers.RaftKV), bench.Find(res.Shapes, shape, peers.RedisAlways)
		if ours != nil && ours.Shape.Part == "waiting" {
			t.add(ours.Shape.Description(), perSecond(ours), latency(ours), perSecond(redis), latency(redis), ratio(ours.Ratio(redis)))
		}
	}
	return t
}

// waitingCosts describes the idle cost of blocked clients.
func waitingCosts(res *bench.Results) (lines []string) {
	for _, w := range res.Waiting {
		lines = append(lines, fmt.Sprintf("%s blocked clients: %s %.1f KB each, %.1f %% of a core (%.1f %% without them)",
			thousands(float64(w.Clients)), names[w.System], w.PerClient()/1024, 100*w.Busy, 100*w.Before))
	}
	return lines
}

// speedOfScripts returns a table with a row for each script and each baseline command.
func speedOfScripts(res *bench.Results) *table {
	t := &table{header: []string{"replies per second, and the ratio to Redis", "1 client", "50 clients", "50, pipelines of 16"}}
	last := ""
	for _, shape := range shapesOf(res.Shapes, "scripts") {
		ours := bench.Find(res.Shapes, shape, peers.RaftKV)
		if ours.Shape.Command != last {
			last = ours.Shape.Command
			t.add(last, none, none, none)
		}
		column := 1
		if ours.Shape.Conns > 1 {
			column = 2
		}
		if ours.Shape.Pipeline > 1 {
			column = 3
		}
		t.rows[len(t.rows)-1][column] = perSecond(ours) + " (" + ratio(ours.Ratio(bench.Find(res.Shapes, shape, peers.RedisAlways))) + ")"
	}
	return t
}

func perSecond(r *bench.ShapeResult) string {
	if r == nil || len(r.Rounds) == 0 {
		return none
	}
	return thousands(r.PerSecond())
}

// inWords describes the figures that do not fit in a throughput table.
func inWords(res *bench.Results) (lines []string) {
	for _, f := range res.Failovers {
		if f.System != peers.RaftKV {
			continue
		}
		lines = append(lines, fmt.Sprintf("%s of the leader, %d times: next write after %.0f ms in the median, p95 %.0f ms", f.Signal, len(f.Next),
			bench.Median(f.Next), bench.Percentile(f.Next, 0.95)))
	}
	for i := range res.Memory {
		m := &res.Memory[i]
		lines = append(lines, fmt.Sprintf("memory with %s keys: %s %s MB, %.0f bytes a key", thousands(float64(m.Keys)), names[m.System],
			megabytes(m.Resident), m.PerKey()))
	}
	for _, l := range res.Snapshots {
		with, without := []float64{}, []float64{}
		for i := range l.With {
			with, without = append(with, l.With[i].P999), append(without, l.Without[i].P999)
		}
		lines = append(lines, fmt.Sprintf("p99.9 of %s SETs per second with %s keys: %s %.1f ms, while a snapshot is written %.1f ms", thousands(float64(l.Rate)),
			thousands(float64(l.Keys)), names[l.System], bench.Median(without), bench.Median(with)))
	}
	for _, c := range res.Cold {
		lines = append(lines, fmt.Sprintf("cold start with %s keys, %s: %s %.1f s", thousands(float64(c.Keys)), c.State, names[c.System], bench.Median(c.Seconds)))
	}
	return lines
}
