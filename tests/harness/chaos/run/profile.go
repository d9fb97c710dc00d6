//go:build linux

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// combined is the value of -profile that selects chaos.Combined.
const combined = "combined"

// checkProfile rejects the flags that contradict -profile, and sets the profile's defaults.
func (s *settings) checkProfile() (err error) {
	switch {
	case s.profile != "" && s.profile != combined:
		return fmt.Errorf("-profile must be %s, not %q", combined, s.profile)
	case s.seeds < 1 || s.seeds > 1 && s.profile == "":
		return errors.New("-seeds needs -profile, and must be at least 1")
	case s.profile == "":
		return nil
	}
	given := map[string]bool{}
	flag.Visit(func(f *flag.Flag) { given[f.Name] = true })
	if given["groups"] || given["encrypt"] {
		return errors.New("-profile draws the groups and the encryption from the seed")
	}
	if !given["backups"] {
		s.Backups = 10 * time.Second
	}
	if s.seeds > 1 {
		s.Seed = max(s.Seed, 1)
	}
	return nil
}

// previousBinary returns the binary of the previous release, if the run may need it.
func (s *settings) previousBinary() (string, error) {
	if path := os.Getenv(proc.PreviousEnv); path != "" {
		return filepath.Abs(path)
	}
	if s.profile == "" {
		return "", nil
	}
	return proc.PreviousBinary()
}

// runCombined runs consecutive seeds, each in its own directory, and prints a line for each at the end.
func (s *settings) runCombined(ctx context.Context) (code int, err error) {
	var table strings.Builder
	root, first, passed := s.Dir, s.Seed, 0
	for ; s.Seed-first < uint64(s.seeds) && ctx.Err() == nil; s.Seed++ {
		s.Dir = filepath.Join(root, fmt.Sprint("seed", s.Seed))
		if err := os.Mkdir(s.Dir, 0o700); err != nil {
			return 0, err
		}
		fmt.Printf("\nchaos: the combined profile, seed %d, %s\n", s.Seed, s.Duration)
		began, outcome := time.Now(), "FAILED"
		if failed, err := s.report(chaos.Combined(ctx, s.Options, os.Getenv(proc.PreviousEnv))); err != nil {
			fmt.Println("the run could not start:", err)
		} else if failed == 0 {
			outcome = "ok"
			passed++
		}
		fmt.Fprintf(&table, "seed %-4d %-6s %4.0fs  %s\n", s.Seed, outcome, time.Since(began).Seconds(), chaos.DrawProfile(s.Seed))
		if outcome == "ok" && !s.keep {
			err = errors.Join(err, os.RemoveAll(s.Dir))
		}
	}
	fmt.Printf("\n%s%d of %d seeds passed\n", &table, passed, s.seeds)
	if passed < s.seeds {
		code = 1
	}
	return code, err
}
