//go:build linux

// Command run measures what real clients see when the leader fails, and prints the table: make
// clients. If a write was lost or a feature failed, the exit code is 1, and the logs are kept.
package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/harness/clients"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// dirEnv tells the isolated process where to write.
const dirEnv = "RAFTKV_CLIENTS_DIR"

var (
	only      = flag.String("only", "", "comma-separated clients, modes, faults, grow and locks, and raftkv to leave Redis out; all if empty")
	rounds    = flag.Int("rounds", 1, "number of trials of each fault, of which the table shows the median")
	watch     = flag.Duration("watch", 20*time.Second, "how long to wait after a fault for the clients to recover")
	keys      = flag.Int("keys", 1_000_000, "number of 100-byte values in the cluster that grows")
	rate      = flag.String("move-rate", "32mb", "bytes per second that a group of that cluster may send")
	failovers = flag.Int("failovers", 0, "number of failovers in the lock trial, if not the usual 50")
	keep      = flag.Bool("keep", false, "keep the logs, even on success")
)

func main() {
	flag.Parse()
	logging.Disable()
	code, err := run()
	if err != nil {
		fmt.Fprintln(os.Stderr, "clients:", err)
		code = 2
	}
	os.Exit(code)
}

// run builds raftkv and the drivers while it has network access, then re-executes itself in a
// private network.
func run() (code int, err error) {
	if *rounds < 1 {
		return 0, errors.New("-rounds must be at least 1")
	}
	plan, err := clients.NewPlan(*only)
	if err != nil {
		return 0, err
	}
	paths := clients.Paths{Dir: os.Getenv(dirEnv), Binary: os.Getenv(proc.FaultsEnv)}
	if paths.Root, err = proc.NoteSources(); err != nil {
		return 0, err
	}
	if network.Inside() {
		if len(plan.Faults) > 0 {
			code, err = report(plan, paths)
		}
		for i := 0; i < len(plan.Grows) && err == nil; i++ {
			var growCode int
			growCode, err = reportGrowth(plan.Grows[i], paths)
			code = max(code, growCode)
		}
		if len(plan.Locks) > 0 && err == nil {
			var lockCode int
			lockCode, err = reportLocks(plan.Locks, paths)
			code = max(code, lockCode)
		}
		return code, err
	}
	for _, c := range plan.Clients {
		err = errors.Join(err, c.Missing(paths))
	}
	if err != nil {
		return 0, err
	}
	if paths.Dir, err = os.MkdirTemp("", "raftkv-clients-"); err != nil {
		return 0, err
	}
	if paths.Binary, err = clients.Build(plan.Clients); err == nil {
		code, err = network.Isolate(dirEnv+"="+paths.Dir, proc.FaultsEnv+"="+paths.Binary)
	}
	if err != nil || code == 0 && !*keep {
		return code, errors.Join(err, os.RemoveAll(paths.Dir))
	}
	fmt.Fprintln(os.Stderr, "kept:", paths.Dir)
	return code, nil
}

// report prints the table, the tool checks and any failures.
func report(plan *clients.Plan, paths clients.Paths) (code int, err error) {
	table, err := measure(plan, paths)
	if err != nil {
		return 0, err
	}
	table.Print(os.Stdout)
	failures := table.Failures()
	if slices.ContainsFunc(table, func(r clients.Row) bool { return r.Client == clients.CLI }) {
		checks, err := clients.Tools(paths)
		if err != nil {
			return 0, err
		}
		fmt.Println("\n| redis-cli | result |\n|---|---|")
		for _, c := range checks {
			result := "works"
			if c.Err != nil {
				result = "**failed**"
				failures = append(failures, fmt.Sprintf("redis-cli %s: %v", c.Name, c.Err))
			}
			fmt.Printf("| %s | %s |\n", c.Name, result)
		}
	}
	fmt.Println("\nSummary:")
	table.Summary(os.Stdout)
	for _, failure := range failures {
		fmt.Println("\nFAILED", failure)
	}
	return min(len(failures), 1), nil
}

// reportGrowth runs g, and prints its tables and any failures.
func reportGrowth(g clients.Grow, paths clients.Paths) (code int, err error) {
	fmt.Fprintf(os.Stderr, "RaftKV, from one group to three and back: %d clients, %d keys, move-rate %s\n", len(g.Pairs), *keys, *rate)
	g.Keys, g.MoveRate = *keys, *rate
	growth, err := g.Run(paths)
	if err != nil {
		return 0, err
	}
	growth.Print(os.Stdout)
	failures := growth.Failures()
	for _, failure := range failures {
		fmt.Println("\nFAILED", failure)
	}
	return min(len(failures), 1), nil
}

// reportLocks runs the trials concurrently, because they mostly wait. It prints their table and any failures.
func reportLocks(trials []clients.LockTrial, paths clients.Paths) (code int, err error) {
	tables, errs := make([]clients.LockTable, len(trials)), make([]error, len(trials))
	var running sync.WaitGroup
	for i, trial := range trials {
		trial.Failovers = cmp.Or(*failovers, trial.Failovers)
		fmt.Fprintf(os.Stderr, "%s: Redisson's locks and tasks through %d failovers\n", trial.System.Name, trial.Failovers)
		running.Go(func() { tables[i], errs[i] = trial.Run(paths) })
	}
	running.Wait()
	table := slices.Concat(tables...)
	table.Print(os.Stdout)
	failures := table.Failures()
	for _, failure := range failures {
		fmt.Println("\nFAILED", failure)
	}
	return min(len(failures), 1), errors.Join(errs...)
}

// measure does the trials for each fault and system.
func measure(plan *clients.Plan, paths clients.Paths) (table clients.Table, err error) {
	for _, fault := range plan.Faults {
		ours, theirs := map[clients.Pair]*clients.Outcome{}, map[clients.Pair]*clients.Outcome{}
		for _, sys := range plan.Systems {
			trial := clients.Trial{Paths: paths, System: sys, Fault: fault, Pairs: plan.Pairs(sys), Watch: *watch}
			if len(trial.Pairs) == 0 {
				continue
			}
			fmt.Fprintf(os.Stderr, "%s, %s: %d programs\n", sys.Name, fault, len(trial.Pairs))
			outcomes, err := trial.Repeat(*rounds)
			if err != nil {
				return nil, fmt.Errorf("%s, %s: %w", sys.Name, fault, err)
			}
			if sys == clients.RaftKV {
				ours = outcomes
			} else {
				maps.Copy(theirs, outcomes)
			}
		}
		for _, pair := range plan.Pairs(clients.RaftKV) {
			table = append(table, clients.Row{Pair: pair, Fault: fault, Ours: ours[pair], Redis: theirs[pair]})
		}
	}
	return table, nil
}
