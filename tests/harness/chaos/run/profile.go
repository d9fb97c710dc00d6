//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos"
	"github.com/raftkv/raftkv/tests/harness/chaos/storm"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The values of -profile, which select chaos.Combined, chaos.Liveness and storm.Run.
const (
	combined = "combined"
	liveness = "liveness"
	memory   = "memory"
)

// checkProfile rejects the flags that contradict -profile, and sets the profile's defaults.
func (s *settings) checkProfile() (err error) {
	switch {
	case s.profile != "" && s.profile != combined && s.profile != liveness && s.profile != memory:
		return fmt.Errorf("-profile must be %s, %s or %s, not %q", combined, liveness, memory, s.profile)
	case s.list && s.profile != memory:
		return errors.New("-list needs -profile memory")
	case s.Binary != "" && s.profile == combined:
		return errors.New("-profile combined builds its own binary")
	case s.seeds < 1:
		return errors.New("-seeds must be at least 1")
	}
	given := map[string]bool{}
	flag.Visit(func(f *flag.Flag) { given[f.Name] = true })
	if s.profile == combined && (given["groups"] || given["encrypt"]) {
		return errors.New("-profile combined draws the groups and the encryption from the seed")
	}
	if s.profile == memory && (given["groups"] || given["encrypt"] || given["rtt"] || s.Nodes != 3) {
		return errors.New("-profile memory draws the cluster and its faults from the seed")
	}
	if s.profile != "" && !given["backups"] {
		s.Backups = map[string]time.Duration{combined: 10 * time.Second}[s.profile]
	}
	if s.seeds > 1 || s.list {
		s.Seed = max(s.Seed, 1)
	}
	return nil
}

// previousBinary returns the binary of the previous release, if the run may need it.
func (s *settings) previousBinary() (string, error) {
	if path := os.Getenv(proc.PreviousEnv); path != "" {
		return filepath.Abs(path)
	}
	if s.profile != combined {
		return "", nil
	}
	return proc.PreviousBinary()
}

// runSeeds runs consecutive seeds, each in its own directory, and prints a line for each at the end.
func (s *settings) runSeeds(ctx context.Context) (code int, err error) {
	var table strings.Builder
	var outages chaos.Outages
	places := chaos.Places{}
	root, first, passed := s.Dir, s.Seed, 0
	for ; s.Seed-first < uint64(s.seeds) && ctx.Err() == nil; s.Seed++ {
		s.Dir = filepath.Join(root, fmt.Sprint("seed", s.Seed))
		if err := os.Mkdir(s.Dir, 0o700); err != nil {
			return 0, err
		}
		fmt.Printf("\nchaos: the %s profile, seed %d\n", cmp.Or(s.profile, "default"), s.Seed)
		began, outcome := time.Now(), "FAILED"
		res, details, runErr := s.runSeed(ctx)
		if runErr == nil {
			outages = append(outages, res.Outages...)
			places.Add(res.Places)
		}
		if failed, err := s.report(res, runErr); err != nil {
			fmt.Println("the run could not start:", err)
		} else if failed == 0 {
			outcome = "ok"
			passed++
		}
		fmt.Fprintf(&table, "seed %-4d %-6s %4.0fs  %s\n", s.Seed, outcome, time.Since(began).Seconds(), details)
		if outcome == "ok" && !s.keep {
			err = errors.Join(err, os.RemoveAll(s.Dir))
		}
	}
	fmt.Printf("\n%s%s%s%d of %d seeds passed\n", places, &table, outages, passed, s.seeds)
	if passed < s.seeds {
		code = 1
	}
	if missed := outages.Check(); missed != nil && s.profile == liveness && !s.Untimed {
		fmt.Println(missed)
		code = 1
	}
	return code, err
}

// runSeed runs the profile once, and also returns a line about what the seed has drawn.
func (s *settings) runSeed(ctx context.Context) (res *chaos.Result, details string, err error) {
	if s.profile == memory {
		return s.runStorm(ctx)
	}
	if s.profile == combined {
		res, err = chaos.Combined(ctx, s.Options, os.Getenv(proc.PreviousEnv))
		return res, chaos.DrawProfile(s.Seed).String(), err
	}
	if s.profile == "" {
		if res, err = chaos.Run(ctx, s.Options); err != nil {
			return nil, "", err
		}
		return res, res.Unknown.String(), nil
	}
	if res, err = chaos.Liveness(ctx, s.Options); err != nil {
		return nil, "", err
	}
	return res, res.Outages.Brief(), nil
}

// runStorm is runSeed for the memory profile.
func (s *settings) runStorm(ctx context.Context) (*chaos.Result, string, error) {
	scenario, err := storm.Draw(s.Seed)
	if err == nil {
		err = scenario.Only(s.Faults)
	}
	if err != nil {
		return nil, "", err
	}
	res, err := storm.Run(ctx, scenario, storm.Options{Binary: s.Binary, Dir: s.Dir, Out: s.Out, KeepData: s.keep})
	return &chaos.Result{Violations: res.Violations, Files: []string{s.Dir}}, res.Brief, err
}

// listScenarios prints what the seeds of the memory profile draw.
func (s *settings) listScenarios() error {
	for i := range uint64(s.seeds) {
		scenario, err := storm.Draw(s.Seed + i)
		if err != nil {
			return err
		}
		fmt.Printf("seed %d: %s\n", s.Seed+i, scenario)
	}
	return nil
}
