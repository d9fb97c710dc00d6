//go:build linux

// Package stages measures the CPU time that a running node spends in each stage that cannot run in parallel with
// itself. It samples call stacks with perf, so a stage's time includes its system calls, and the binary needs no
// support. It does not see the time for which readers hold a lock.
package stages

import (
	"bufio"
	"bytes"
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Stage is work of the leader that one goroutine does at a time.
type Stage struct {
	Name string
	// Reads is set if reads pass through the stage. Writes pass through all others.
	Reads bool
	// PerFollower is set if the stage runs once for each follower, in parallel.
	PerFollower bool
	// Overlaps is set for the stages that work on one entry at the same time.
	Overlaps bool

	function string // ends the name of a function that is in every stack of the stage
	kernel   string // the same for kernel threads that work for the stage, or empty
}

// All lists the stages in the order of a request.
var All = []Stage{
	{Name: "proposer", function: "write.(*Proposer).Run"},
	{Name: "Raft's main loop", function: "raft.(*Raft).runLeader"},
	{Name: "log writer", function: "disk.(*guardedLog).writeAppend", kernel: "io_wq_worker", Overlaps: true},
	{Name: "replication to one follower", function: "raft.(*Raft).replicate", PerFollower: true, Overlaps: true},
	{Name: "Apply", function: "raft.(*Raft).runFSM"},
	{Name: "quorum rounds", function: "read.(*roundQueue).serve", Reads: true},
}

// period is the CPU time between two samples.
const period = 250 * time.Microsecond

// A Sampler runs perf.
type Sampler struct {
	Perf string // the binary
	File string // holds the samples during a measurement
}

// Measure returns the CPU time of each stage in All while during runs.
func (s Sampler) Measure(ctx context.Context, pid int, during func() error) ([]time.Duration, error) {
	if err := checkFunctions(pid); err != nil {
		return nil, err
	}
	defer os.Remove(s.File)
	if err := s.record(ctx, pid, during); err != nil {
		return nil, err
	}
	stacks, err := exec.CommandContext(ctx, s.Perf, "script", "--input", s.File, "--fields", "ip,sym").Output()
	if err != nil {
		return nil, fmt.Errorf("perf script: %w", err)
	}
	return attribute(string(stacks)), nil
}

// checkFunctions fails if a stage's function has been renamed, which would make the stage look free.
func checkFunctions(pid int) error {
	binary, err := elf.Open(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		return err
	}
	defer binary.Close()
	symbols, err := binary.Symbols()
	if err != nil {
		return err
	}
	for _, stage := range All {
		if !slices.ContainsFunc(symbols, func(s elf.Symbol) bool { return strings.HasSuffix(s.Name, stage.function) }) {
			return fmt.Errorf("the binary has no function %s", stage.function)
		}
	}
	return nil
}

// record samples a process for exactly as long as during runs.
func (s Sampler) record(ctx context.Context, pid int, during func() error) error {
	// perf reads commands from descriptor 0, and acknowledges them on descriptor 1.
	cmd := exec.CommandContext(ctx, s.Perf, "record", "--pid", strconv.Itoa(pid), "--output", s.File, "-g", "--no-buildid", "--no-bpf-event",
		"--event", "cpu-clock", "--count", strconv.FormatInt(period.Nanoseconds(), 10), "--delay", "-1", "--control", "fd:0,1")
	var messages bytes.Buffer
	cmd.Stderr = &messages
	commands, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return err
	}
	acks := bufio.NewReader(out)
	send := func(command string) error {
		_, err := io.WriteString(commands, command+"\n")
		if err == nil {
			_, err = acks.ReadString('\n')
		}
		return err
	}
	var loadErr error
	err := send("enable")
	if err == nil {
		loadErr = during()
		err = send("stop")
	}
	if err = errors.Join(err, cmd.Wait()); err != nil {
		return fmt.Errorf("perf record: %w: %s", err, &messages)
	}
	return loadErr
}

// attribute adds up the output of perf script, which has a line for each frame and an empty line after each stack.
func attribute(stacks string) []time.Duration {
	times := make([]time.Duration, len(All))
	for stack := range strings.SplitAfterSeq(stacks, "\n\n") {
		has := func(function string) bool { return function != "" && strings.Contains(stack, function+"\n") }
		if i := slices.IndexFunc(All, func(s Stage) bool { return has(s.function) || has(s.kernel) }); i >= 0 {
			times[i] += period
		}
	}
	return times
}
