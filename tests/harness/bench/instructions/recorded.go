//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
)

const (
	// maxRise is how far a count may exceed the recorded one.
	maxRise = 0.05
	// maxAttempts limits the measurements of one check. A busy machine only ever adds instructions.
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
	return recorded.check(func(pending []workload) ([]count, error) {
		counts, err := measure(ctx, s, profiles, pending)
		if err == nil {
			writeTable(os.Stdout, counts, recorded.counts(pending))
		}
		return counts, err
	})
}

func (t table) check(measure func([]workload) ([]count, error)) error {
	pending := workloads
	for range maxAttempts {
		counts, err := measure(pending)
		if err != nil {
			return err
		}
		var above []workload
		for i, w := range pending {
			if counts[i].value() > t[w.id]*(1+maxRise) {
				above = append(above, w)
			}
		}
		if pending = above; len(pending) == 0 {
			return nil
		}
	}
	var names []string
	for _, w := range pending {
		names = append(names, w.name)
	}
	return fmt.Errorf("more than %.0f%% above the recorded count: %s. If the rise is worth it, or comes from a new Go release, run make instructions RECORD=1",
		100*maxRise, strings.Join(names, "; "))
}

// counts returns the recorded counts of some workloads.
func (t table) counts(of []workload) (counts []count) {
	for _, w := range of {
		counts = append(counts, count{w.name, slices.Repeat([]float64{t[w.id]}, samples)})
	}
	return counts
}
