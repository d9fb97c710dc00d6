//go:build linux

// Command instructions counts the instructions that one node executes per request, and compares
// them with those of another binary: make instructions. Unlike CPU time, the counts hardly depend on
// what else the machine is doing. They leave out the kernel and the garbage collector.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/redis/go-redis/v9/logging"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func main() {
	binary := flag.String("raftkv", "./raftkv", "the binary to measure")
	baseline := flag.String("baseline", "", "another binary to compare with, such as an older build")
	profiles := flag.String("profiles", ".build/instructions", "directory for callgrind's profiles")
	tiering := flag.Bool("tiering", false, "measure hot keys with data tiering, compared with the baseline or the same binary without it")
	commit := flag.String("commit", "", "a commit to build as the baseline")
	check := flag.Bool("check", false, "fail if a count is over 5% above the baseline's, which defaults to the previous release")
	flag.Parse()
	logging.Disable() // go-redis logs every refused dial
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c := comparison{subject{*binary, *tiering}, *baseline, *commit, *profiles, *check}
	if err := c.run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "instructions:", err)
		os.Exit(1)
	}
}

// maxRise is how far a checked count may exceed the baseline's.
const maxRise = 0.05

// A subject is what is measured.
type subject struct {
	binary  string
	tiering bool
}

// A comparison measures a subject and its baseline in one run, because counts depend on the CPU and the Go release.
type comparison struct {
	subject
	baseline, commit string // a binary, or a commit to build it from; both may be empty
	profiles         string
	check            bool
}

func (c comparison) run(ctx context.Context) error {
	baseline, err := c.baselineBinary()
	if err != nil {
		return err
	}
	var theirs []count
	failed := make(chan error, 1)
	go func() { // the counts do not depend on the machine's load, so both binaries run at once
		var err error
		if baseline != "" {
			theirs, err = measure(ctx, subject{binary: baseline}, c.profiles+"/baseline", workloads)
		}
		failed <- err
	}()
	ours, err := measure(ctx, c.subject, c.profiles+"/raftkv", workloads)
	if err = errors.Join(err, <-failed); err != nil {
		return err
	}
	writeTable(os.Stdout, ours, theirs)
	fmt.Println("\nThe spread is that of the middle samples. Above 5%, the machine was too busy to trust the row.")
	fmt.Printf("To see where the instructions go: callgrind_annotate --auto=no %s/raftkv/get.out\n", c.profiles)
	if c.check {
		return checkRise(ours, theirs)
	}
	return nil
}

// baselineBinary returns the binary to compare with, or "" if there is none.
func (c comparison) baselineBinary() (string, error) {
	switch {
	case c.baseline != "" && c.commit != "":
		return "", errors.New("the baseline is either a binary or a commit")
	case c.baseline != "":
		return c.baseline, nil
	case c.commit == "" && c.tiering:
		return c.binary, nil
	case c.commit == "" && !c.check:
		return "", nil
	}
	dir, err := filepath.Abs(filepath.Join(c.profiles, "source"))
	if err != nil {
		return "", err
	}
	if err := errors.Join(os.RemoveAll(dir), os.MkdirAll(dir, 0o755)); err != nil {
		return "", err
	}
	return proc.BuildCommit(cmp.Or(c.commit, proc.PreviousRelease), dir)
}

// checkRise returns an error that names the workloads whose counts exceed the baseline's by more than maxRise.
func checkRise(counts, baseline []count) error {
	var names []string
	for i, c := range counts {
		if c.value() > baseline[i].value()*(1+maxRise) {
			names = append(names, c.name)
		}
	}
	if len(names) > 0 {
		return fmt.Errorf("more than %.0f%% above the baseline: %s", 100*maxRise, strings.Join(names, "; "))
	}
	return nil
}

// writeTable writes the counts in Markdown. baseline is empty or has the same workloads as counts.
func writeTable(w io.Writer, counts, baseline []count) {
	if len(baseline) == 0 {
		fmt.Fprintf(w, "| %-24s | instructions | spread |\n|---|--:|--:|\n", "per request, 50 clients")
	} else {
		fmt.Fprintf(w, "| %-24s | instructions | baseline |  change | spread |\n|---|--:|--:|--:|--:|\n", "per request, 50 clients")
	}
	for i, c := range counts {
		fmt.Fprintf(w, "| %-24s | %12.0f |", c.name, c.value())
		spread := c.spread()
		if len(baseline) > 0 {
			fmt.Fprintf(w, " %8.0f | %+6.1f%% |", baseline[i].value(), 100*(c.value()/baseline[i].value()-1))
			spread = max(spread, baseline[i].spread())
		}
		fmt.Fprintf(w, " %5.1f%% |\n", 100*spread)
	}
}
