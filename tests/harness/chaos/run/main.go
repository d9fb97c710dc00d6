//go:build linux

// Command run checks a real cluster under faults. It is run by make chaos. On a violation it exits
// with status 1 and keeps the seed, history, timelines and node logs.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos"
	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/nemesis"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// dirEnv tells the isolated process where to write.
const dirEnv = "RAFTKV_CHAOS_DIR"

// These select chaos.Pressure and chaos.Lifecycle in the list of faults.
const (
	pressure  = "pressure"
	lifecycle = "lifecycle"
)

// settings holds the command-line flags.
type settings struct {
	chaos.Options
	keep    bool
	list    bool
	profile string
	seeds   int
	// Without -faults there are two runs: one with faults, then one with expensive commands or, from
	// three groups on, with changing groups.
	withFaults, withPressure, withLifecycle bool
	queueMB                                 int
}

func main() {
	s, err := parse()
	if err == nil {
		var code int
		if code, err = s.run(); err == nil {
			os.Exit(code)
		}
	}
	fmt.Fprintln(os.Stderr, "chaos:", err)
	os.Exit(2)
}

func parse() (*settings, error) {
	s := &settings{Options: chaos.Options{Out: os.Stdout}}
	var workloads, faults string
	flag.IntVar(&s.Nodes, "nodes", 3, "number of nodes in each group: 3, 5, 7 or 9")
	flag.IntVar(&s.Groups, "groups", 1, "number of groups; with several, slots move throughout the run")
	flag.Uint64Var(&s.Seed, "seed", 0, "seed for the fault schedule and the clients; 0 for a random seed")
	flag.DurationVar(&s.Duration, "duration", time.Minute, "duration of the fault phase")
	flag.StringVar(&workloads, "workloads", "", fmt.Sprintf("comma-separated, some of %v; all if empty", workload.All))
	flag.StringVar(&faults, "faults", "", "comma-separated, some of "+strings.Join(nemesis.Names(), ",")+","+pressure+","+lifecycle+
		", or numbers of phases with -profile "+memory+"; all if empty")
	flag.StringVar(&s.Dir, "dir", "", "new directory for data, logs and results; a temporary one if empty")
	flag.StringVar(&s.Planted, "plant", "", "bugs to plant in the nodes: a value for RAFTKV_FAULT, see package cluster/faults")
	flag.DurationVar(&s.Backups, "backups", 3*time.Second, "interval between backups, each of which is restored and checked; 0 for none")
	flag.IntVar(&s.queueMB, "queue", 100, "size of the busy queue in the lifecycle run, in MB")
	flag.BoolVar(&s.Encrypt, "encrypt", false, "encrypt the nodes' files, with another key after each restart")
	flag.DurationVar(&s.RoundTrip, "rtt", 0, "round trip to add between the nodes, such as 10ms")
	flag.BoolVar(&s.Short, "short", false, "use short faults")
	flag.BoolVar(&s.Untimed, "untimed", false, "allow a minute for each recovery, on a busy machine")
	flag.BoolVar(&s.keep, "keep", false, "keep all files, even on success")
	flag.StringVar(&s.profile, "profile", "", combined+" draws the cluster's features from the seed; "+liveness+" makes faults permanent; "+memory+" loads nodes under memory limits")
	flag.StringVar(&s.Binary, "binary", "", "the binary to test instead of building one; not with -profile "+combined)
	flag.BoolVar(&s.list, "list", false, "with -profile "+memory+", print the seeds' scenarios without running them")
	flag.IntVar(&s.seeds, "seeds", 1, "number of consecutive seeds to run, from -seed or 1")
	flag.Parse()
	if flag.NArg() > 0 {
		return nil, fmt.Errorf("unknown argument %q", flag.Arg(0))
	}
	if s.Nodes < 3 || s.Nodes > 9 || s.Nodes%2 == 0 {
		return nil, fmt.Errorf("-nodes must be 3, 5, 7 or 9, not %d", s.Nodes)
	}
	s.Faults = list(faults)
	if err := errors.Join(s.checkProfile(), s.checkGroupsAndFaults()); err != nil {
		return nil, err
	}
	s.Workloads = workload.All
	if s.profile == liveness {
		s.Workloads = chaos.LivenessWorkloads
	}
	if workloads != "" {
		s.Workloads = nil
		for _, name := range list(workloads) {
			s.Workloads = append(s.Workloads, check.Workload(name))
		}
	}
	if s.profile != "" {
		return s, workload.Known(s.Workloads)
	}
	if s.seeds > 1 && (slices.Contains(s.Faults, pressure) || slices.Contains(s.Faults, lifecycle)) {
		return nil, errors.New("-seeds repeats only the run with faults, not " + pressure + " or " + lifecycle)
	}
	s.withPressure = faults == "" && s.Groups == 1 || slices.Contains(s.Faults, pressure)
	s.withLifecycle = faults == "" && s.Groups > 2 || slices.Contains(s.Faults, lifecycle)
	s.Faults = slices.DeleteFunc(s.Faults, func(name string) bool { return name == pressure || name == lifecycle })
	s.withFaults = faults == "" || len(s.Faults) > 0 && !s.withLifecycle
	return s, workload.Known(s.Workloads)
}

func (s *settings) checkGroupsAndFaults() error {
	const maxGroups = 9
	if s.Groups < 1 || s.Groups > maxGroups {
		return fmt.Errorf("-groups must be from 1 to %d, not %d", maxGroups, s.Groups)
	}
	if s.profile != "" { // it checks its own faults
		return nil
	}
	known := append(nemesis.Names(), pressure)
	if s.Groups > 1 {
		known = append(nemesis.ShardedNames(), nemesis.MoveKills()...)
	}
	if s.Groups > 2 && slices.Contains(s.Faults, lifecycle) {
		known = append(nemesis.LifecycleNames(), lifecycle)
	}
	for _, name := range s.Faults {
		if !slices.Contains(known, name) {
			return fmt.Errorf("-faults: unknown fault %q; choose from %s", name, strings.Join(known, ", "))
		}
	}
	return nil
}

// list splits at commas.
func list(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' })
}

// run builds the binary, unless the environment names one, and re-executes itself in a private
// network.
func (s *settings) run() (code int, err error) {
	if s.list {
		return 0, s.listScenarios()
	}
	if network.Inside() {
		return s.inside()
	}
	if s.Dir == "" {
		s.Dir, err = os.MkdirTemp("", "raftkv-chaos-")
	} else if s.Dir, err = filepath.Abs(s.Dir); err == nil {
		err = os.Mkdir(s.Dir, 0o700)
	}
	if err != nil {
		return 0, err
	}
	binary, tags := cmp.Or(s.Binary, os.Getenv(proc.FaultsEnv)), "faults"
	if s.profile == memory {
		binary, tags = cmp.Or(s.Binary, os.Getenv(proc.BinaryEnv)), ""
	}
	if binary == "" {
		binary = filepath.Join(s.Dir, "raftkv")
		if err := proc.BuildTo(binary, "-tags", tags); err != nil {
			return 0, errors.Join(err, os.RemoveAll(s.Dir))
		}
	}
	if binary, err = filepath.Abs(binary); err != nil {
		return 0, err
	}
	previous, err := s.previousBinary()
	if err != nil {
		return 0, errors.Join(err, os.RemoveAll(s.Dir))
	}
	code, err = network.Isolate(dirEnv+"="+s.Dir, proc.FaultsEnv+"="+binary, proc.PreviousEnv+"="+previous)
	if err == nil && code == 0 && !s.keep {
		return code, os.RemoveAll(s.Dir)
	}
	fmt.Printf("kept: %s\n", s.Dir)
	return code, err
}

// inside runs the test inside the private network.
func (s *settings) inside() (code int, err error) {
	s.Dir = os.Getenv(dirEnv)
	s.Binary = os.Getenv(proc.FaultsEnv)
	if s.Seed == 0 {
		s.Seed = rand.Uint64N(1 << 32)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if s.profile != "" || s.seeds > 1 {
		return s.runSeeds(ctx)
	}
	size := fmt.Sprint(s.Nodes, " nodes")
	if s.Groups > 1 {
		size = fmt.Sprint(s.Groups, " groups of ", size)
	}
	if s.RoundTrip > 0 {
		size += fmt.Sprint(" with a round trip of ", s.RoundTrip)
	}
	fmt.Printf("chaos: %s, seed %d, %s\n", size, s.Seed, s.Duration)
	if s.withFaults {
		if code, err = s.report(chaos.Run(ctx, s.Options)); code != 0 || err != nil {
			return code, err
		}
	}
	if s.withLifecycle && ctx.Err() == nil {
		s.Dir = filepath.Join(s.Dir, lifecycle)
		if err := os.Mkdir(s.Dir, 0o700); err != nil {
			return 0, err
		}
		fmt.Printf("\nlifecycle: changing groups with an archive, evictions and a queue of %d MB\n", s.queueMB)
		return s.report(chaos.Lifecycle(ctx, s.Options, max(s.queueMB, 1)<<20))
	}
	if s.withFaults {
		s.Duration /= 4
	}
	if !s.withPressure || ctx.Err() != nil {
		return 0, nil
	}
	s.Dir = filepath.Join(s.Dir, pressure)
	if err := os.Mkdir(s.Dir, 0o700); err != nil {
		return 0, err
	}
	fmt.Printf("\npressure: expensive commands for %s\n", s.Duration)
	return s.report(chaos.Pressure(ctx, s.Options))
}

// report prints a run's result and returns the exit code.
func (s *settings) report(res *chaos.Result, err error) (int, error) {
	if err != nil {
		return 0, err
	}
	fmt.Print("\n", res.Summary)
	if len(res.Violations) == 0 {
		fmt.Println("no violation")
		return 0, nil
	}
	fmt.Printf("\n%d VIOLATIONS, seed %d:\n", len(res.Violations), s.Seed)
	for _, v := range res.Violations {
		fmt.Println(" ", v)
	}
	fmt.Println(strings.Join(res.Files, "\n"))
	return 1, nil
}
