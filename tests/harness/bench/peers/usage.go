//go:build linux

package peers

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// Usage is the CPU time of processes since they started or over an interval. It covers all their
// threads, which include io_uring's workers.
type Usage struct {
	CPU time.Duration // as the scheduler measures it, to the nanosecond
	// Children is the CPU time of child processes that have exited. CPU does not include it.
	Children time.Duration
}

// Memory is the memory of processes, in bytes. Resident includes mapped pages of files, and
// Anonymous does not.
type Memory struct{ Resident, Anonymous, Peak int64 }

// UsageOf adds up what these processes have used.
func UsageOf(pids []int) (sum Usage, err error) {
	for _, pid := range pids {
		cpu, err := cpuClock(pid)
		if err != nil {
			return sum, err
		}
		stat, err := procFile(pid, "stat")
		if err != nil {
			return sum, err
		}
		children, err := childrenTime(stat)
		if err != nil {
			return sum, err
		}
		sum.CPU, sum.Children = sum.CPU+cpu, sum.Children+children
	}
	return sum, nil
}

// Since returns the usage accumulated after before.
func (u Usage) Since(before Usage) Usage {
	return Usage{CPU: u.CPU - before.CPU, Children: u.Children - before.Children}
}

// cpuClock reads the clock of all threads of a process. Its ID is made as clock_getcpuclockid(3) does.
func cpuClock(pid int) (time.Duration, error) {
	const kind = 2 // CPUCLOCK_SCHED
	var t syscall.Timespec
	if _, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(^pid<<3|kind), uintptr(unsafe.Pointer(&t)), 0); errno != 0 {
		return 0, fmt.Errorf("cannot read the CPU clock of process %d: %w", pid, errno)
	}
	return time.Duration(t.Nano()), nil
}

// MainThreadCPU returns the CPU time of the thread that a process started with.
func MainThreadCPU(pid int) (cpu time.Duration, err error) {
	stat, err := procFile(pid, "schedstat")
	if err == nil {
		_, err = fmt.Sscan(stat, &cpu)
	}
	return cpu, err
}

// childrenTime returns the sum of cutime and cstime in the text of /proc/PID/stat.
func childrenTime(stat string) (time.Duration, error) {
	const cutime, tick = 13, 10 * time.Millisecond // counted from the field after the name; USER_HZ is 100
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	if len(fields) < cutime+2 {
		return 0, fmt.Errorf("too few fields in %q", stat)
	}
	var user, system int64
	_, err := fmt.Sscan(fields[cutime]+" "+fields[cutime+1], &user, &system)
	return time.Duration(user+system) * tick, err
}

// MemoryOf returns the memory of one process.
func MemoryOf(pid int) (m Memory, err error) {
	status, err := procFile(pid, "status")
	if err != nil {
		return m, err
	}
	for name, into := range map[string]*int64{"VmRSS": &m.Resident, "RssAnon": &m.Anonymous, "VmHWM": &m.Peak} {
		kib, err := field(status, name)
		if err != nil {
			return m, err
		}
		*into = kib << 10
	}
	return m, nil
}

// ResetPeak sets a process's Memory.Peak to its current resident memory.
func ResetPeak(pid int) error {
	return os.WriteFile(filepath.Join("/proc", strconv.Itoa(pid), "clear_refs"), []byte("5"), 0)
}

func procFile(pid int, name string) (string, error) {
	text, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), name))
	return string(text), err
}

// field returns the number for name in a file of "name: number" lines.
func field(text, name string) (int64, error) {
	for line := range strings.Lines(text) {
		if key, value, ok := strings.Cut(line, ":"); ok && key == name {
			if f := strings.Fields(value); len(f) > 0 {
				return strconv.ParseInt(f[0], 10, 64)
			}
		}
	}
	return 0, fmt.Errorf("no %s in /proc", name)
}
