//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const (
	// maxRise is how far a count may exceed the recorded one.
	maxRise = 0.05
	// maxAttempts limits the measurements of one comparison. A busy machine only ever adds instructions.
	maxAttempts = 3
)

// A table holds the instructions per request by workload ID.
type table map[string]float64

// record measures all workloads and writes their counts to a file.
func record(ctx context.Context, s subject, profiles, file string) error {
	counts, err := measure(ctx, s, profiles, workloads)
	if err != nil {
		return err
	}
	writeTable(os.Stdout, counts, nil)
	t := table{}
	for i, c := range counts {
		t[workloads[i].id] = math.Round(c.value())
	}
	text, err := json.MarshalIndent(t, "", "\t")
	if err != nil {
		return err
	}
	return os.WriteFile(file, append(text, '\n'), 0o644)
}

// check fails if a workload takes more instructions than the file allows, in each of several attempts.
func check(ctx context.Context, s subject, profiles, file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var recorded table
	if err := json.Unmarshal(text, &recorded); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	current := func(pending []workload) ([]count, error) {
		counts, err := measure(ctx, s, profiles, pending)
		if err == nil {
			writeTable(os.Stdout, counts, recorded.counts(pending))
		}
		return counts, err
	}
	return recorded.check(current, func(pending []workload) ([]count, error) {
		return measureRecordedCommit(ctx, file, profiles+"-recorded", pending)
	})
}

// measureRecordedCommit measures the commit that last changed a file of counts.
func measureRecordedCommit(ctx context.Context, file, profiles string, pending []workload) ([]count, error) {
	out, err := exec.CommandContext(ctx, "git", "log", "-1", "--format=%H", "--", file).Output()
	if err != nil {
		return nil, fmt.Errorf("git log %s: %w", file, err)
	}
	commit := strings.TrimSpace(string(out))
	fmt.Printf("\nThe counts may depend on this CPU or Go release. Measuring %.12s, which recorded them.\n", commit)
	dir, err := os.MkdirTemp("", "raftkv-recorded-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	binary, err := proc.BuildCommit(commit, dir)
	if err != nil {
		return nil, err
	}
	return measure(ctx, subject{binary: binary}, profiles, pending)
}

// A meter returns the counts of some workloads for one binary.
type meter func([]workload) ([]count, error)

// check compares the current binary's counts with the table. Counts depend on the CPU, because Go's runtime takes other
// paths on other CPUs. If a count stays too high, check therefore measures the binary that recorded the table on this
// machine, and compares with that result instead.
func (t table) check(current, recorded meter) error {
	above, err := t.staysAbove(current, workloads)
	if err != nil || len(above) == 0 {
		return err
	}
	counts, err := recorded(above)
	if err != nil {
		return err
	}
	for i, w := range above {
		t[w.id] = counts[i].value()
	}
	if above, err = t.staysAbove(current, above); err != nil || len(above) == 0 {
		return err
	}
	var names []string
	for _, w := range above {
		names = append(names, w.name)
	}
	return fmt.Errorf("more than %.0f%% above the recorded count: %s. If the rise is worth it, run make instructions RECORD=1",
		100*maxRise, strings.Join(names, "; "))
}

// staysAbove returns the workloads that exceed the table by more than maxRise in every attempt.
func (t table) staysAbove(measure meter, pending []workload) ([]workload, error) {
	for attempt := 0; attempt < maxAttempts && len(pending) > 0; attempt++ {
		counts, err := measure(pending)
		if err != nil {
			return nil, err
		}
		var above []workload
		for i, w := range pending {
			if counts[i].value() > t[w.id]*(1+maxRise) {
				above = append(above, w)
			}
		}
		pending = above
	}
	return pending, nil
}

// counts returns the recorded counts of some workloads.
func (t table) counts(of []workload) (counts []count) {
	for _, w := range of {
		counts = append(counts, count{w.name, slices.Repeat([]float64{t[w.id]}, samples)})
	}
	return counts
}
