//go:build linux

// Command instructions counts the instructions that one node executes per request, and compares
// them with those of another binary: make instructions. Unlike CPU time, the counts hardly depend on
// what else the machine is doing. They leave out the kernel and the garbage collector.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/redis/go-redis/v9/logging"
)

func main() {
	binary := flag.String("raftkv", "./raftkv", "the binary to measure")
	baseline := flag.String("baseline", "", "another binary to compare with, such as an older build")
	profiles := flag.String("profiles", ".build/instructions", "directory for callgrind's profiles")
	tiering := flag.Bool("tiering", false, "measure hot keys with data tiering, compared with the baseline or the same binary without it")
	checkFile := flag.String("check", "", "fail if a count is over 5% above the one in this file")
	recordFile := flag.String("record", "", "write the counts to this file")
	flag.Parse()
	logging.Disable() // go-redis logs every refused dial
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if *tiering && *baseline == "" {
		baseline = binary
	}
	var err error
	switch s := (subject{*binary, *tiering}); {
	case *baseline != "" && *checkFile+*recordFile != "":
		err = errors.New("the recorded counts are those of one binary without data tiering")
	case *recordFile != "":
		err = record(ctx, s, *profiles+"/raftkv", *recordFile)
	case *checkFile != "":
		err = check(ctx, s, *profiles+"/raftkv", *checkFile)
	default:
		err = run(ctx, s, *baseline, *profiles)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "instructions:", err)
		os.Exit(1)
	}
}

// A subject is what is measured.
type subject struct {
	binary  string
	tiering bool
}

func run(ctx context.Context, s subject, baseline, profiles string) error {
	var theirs []count
	failed := make(chan error, 1)
	go func() { // the counts do not depend on the machine's load, so both binaries run at once
		var err error
		if baseline != "" {
			theirs, err = measure(ctx, subject{binary: baseline}, profiles+"/baseline", workloads)
		}
		failed <- err
	}()
	ours, err := measure(ctx, s, profiles+"/raftkv", workloads)
	if err = errors.Join(err, <-failed); err != nil {
		return err
	}
	writeTable(os.Stdout, ours, theirs)
	fmt.Println("\nThe spread is that of the middle samples. Above 5%, the machine was too busy to trust the row.")
	fmt.Printf("To see where the instructions go: callgrind_annotate --auto=no %s/raftkv/get.out\n", profiles)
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
