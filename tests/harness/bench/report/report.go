//go:build linux

package report

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/bench"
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

// Write puts report.md and results.json into a directory.
func Write(dir string, res *bench.Results) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	raw, err := json.MarshalIndent(res, "", "  ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "results.json"), append(raw, '\n'), 0o644); err != nil {
		return err
	}
	var page bytes.Buffer
	markdown(&page, res)
	return os.WriteFile(filepath.Join(dir, "report.md"), page.Bytes(), 0o644)
}

func markdown(w io.Writer, res *bench.Results) {
	fmt.Fprintf(w, "# RaftKV measured, %s\n\n", res.Conditions.Started.Format("2006-01-02 15:04"))
	for _, line := range append(conditions(&res.Conditions), remarks(res)...) {
		fmt.Fprintf(w, "- %s\n", line)
	}
	fmt.Fprintln(w)
	for _, t := range tables(res) {
		t.markdown(w)
	}
}

// conditions formats the run's conditions, one per line.
func conditions(c *bench.Conditions) []string {
	lines := []string{
		fmt.Sprintf("%s, commit %s, %s, %.0f s, parts: %s", c.Started.Format("2006-01-02 15:04"), c.Commit, c.Go, c.Took,
			strings.Join(c.Parts, " ")),
		fmt.Sprintf("%s, %d cores, %.0f GB; %s; %s, fdatasync of 64 B %.0f µs before, %.0f µs after", c.CPU, c.Cores, c.MemoryGB, c.Kernel, c.Filesystem,
			c.Fdatasync[0], c.Fdatasync[1]),
		fmt.Sprintf("hypervisor: %s, steal time %.1f %%", c.Hypervisor, 100*c.Steal),
		fmt.Sprintf("load average %.2f at the start, others used %.0f %% of the cores", c.Load, 100*c.Busy),
		"clients and all servers share these cores and one disk; Redis, Valkey and Kvrocks sync every write",
	}
	for _, program := range slices.Sorted(maps.Keys(c.Versions)) {
		lines = append(lines, program+": "+c.Versions[program])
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
