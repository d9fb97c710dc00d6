package proc

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// PeakMemory returns the largest resident size that the running process has had, in bytes, less the
// files that it has mapped now. Those are mostly the binary, whose pages the nodes share, and which
// the kernel drops before it kills a process for lack of memory. It needs Linux.
func (p *Process) PeakMemory() (int64, error) {
	pid := p.PID()
	if pid == 0 {
		return 0, fmt.Errorf("%s is not running", p.Name)
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	var peak, files int64
	for field, kib := range map[string]*int64{"VmHWM:": &peak, "RssFile:": &files} {
		_, value, _ := strings.Cut(string(status), field)
		if _, err := fmt.Sscan(value, kib); err != nil {
			return 0, fmt.Errorf("%s: %s %w", p.Name, field, err)
		}
	}
	return (peak - files) << 10, nil
}

// CPUTime returns the user and system time of the running process, or 0 if there is none. It needs Linux.
func (p *Process) CPUTime() time.Duration {
	const userField, tick = 11, 10 * time.Millisecond // counted from the end of the process's name; see proc_pid_stat(5)
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.PID()))
	_, rest, _ := strings.Cut(string(stat), ") ")
	fields := strings.Fields(rest)
	if len(fields) < userField+2 {
		return 0
	}
	user, _ := strconv.Atoi(fields[userField])
	system, _ := strconv.Atoi(fields[userField+1])
	return time.Duration(user+system) * tick
}
