//go:build linux

package peers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
)

// callEvent is the kernel's tracepoint at the start of each system call.
const callEvent = "raw_syscalls:sys_enter"

// ErrNoPerf indicates that system calls cannot be counted on this machine.
var ErrNoPerf = errors.New("perf cannot count them")

// CountCalls counts the system calls of each process while during runs. It uses perf, which counts
// in the kernel; strace would stop the process at each call and so change its batching.
func CountCalls(ctx context.Context, pids []int, during func() error) (counts []int64, err error) {
	var counters []*counter
	for _, pid := range pids {
		var c *counter
		if c, err = startCounter(ctx, pid); err != nil {
			err = fmt.Errorf("%w: %w", ErrNoPerf, err)
			break
		}
		counters = append(counters, c)
	}
	if err == nil {
		err = during()
	}
	for _, c := range counters {
		count, failed := c.stop()
		counts, err = append(counts, count), errors.Join(err, failed)
	}
	return counts, err
}

// counter is a "perf stat cat" process, which counts until cat's stdin is closed.
type counter struct {
	cmd    *exec.Cmd
	input  io.WriteCloser
	report strings.Builder
}

func startCounter(ctx context.Context, pid int) (*counter, error) {
	perf, err := Find("perf")
	if err != nil {
		return nil, err
	}
	c := &counter{cmd: exec.CommandContext(ctx, perf, "stat", "-x", ";", "-e", callEvent, "-p", strconv.Itoa(pid), "--", "cat")}
	c.cmd.Stderr = &c.report
	if c.input, err = c.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	output, err := c.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := c.cmd.Start(); err != nil {
		return nil, err
	}
	// perf starts cat only after it starts counting, so an echoed line means that it is ready.
	echo := []byte("\n")
	if _, err = c.input.Write(echo); err == nil {
		_, err = io.ReadFull(output, echo)
	}
	if err != nil {
		_, failed := c.stop()
		return nil, errors.Join(failed, err)
	}
	return c, nil
}

func (c *counter) stop() (int64, error) {
	c.input.Close()
	if err := c.cmd.Wait(); err != nil {
		return 0, fmt.Errorf("perf: %w: %s", err, strings.Join(strings.Fields(c.report.String()), " "))
	}
	return parseCount(c.report.String())
}

// parseCount reads what perf stat -x ';' prints.
func parseCount(text string) (int64, error) {
	for line := range strings.Lines(text) {
		if f := strings.Split(line, ";"); len(f) > 2 && f[2] == callEvent {
			if f[0] == "<not counted>" { // the process never ran
				return 0, nil
			}
			return strconv.ParseInt(f[0], 10, 64)
		}
	}
	return 0, fmt.Errorf("perf printed no count: %q", text)
}
