//go:build linux

package peers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// Usage is the resource usage of processes since they started or over an interval. It covers all their
// threads, which include io_uring's workers.
type Usage struct {
	CPU time.Duration // as the scheduler measures it, to the nanosecond
	// The kernel samples user and system time at each tick, so these give the split of CPU but do
	// not add up to it.
	UserTicks, SystemTicks time.Duration
	Switches               int64 // voluntary and involuntary, over all live threads
	Written                int64 // bytes sent to the block layer
	// Children is the CPU time of child processes that have exited. CPU does not include it.
	Children time.Duration

	threads map[string]int64 // switches since each live thread started, by thread ID
}

// Memory is the memory of processes, in bytes. Resident includes mapped pages of files, and
// Anonymous does not.
type Memory struct{ Resident, Anonymous, Peak int64 }

// UsageOf adds up what these processes have used.
func UsageOf(pids []int) (sum Usage, err error) {
	sum.threads = map[string]int64{}
	for _, pid := range pids {
		var clocks [3]time.Duration
		for kind := range clocks {
			if clocks[kind], err = cpuClock(pid, kind); err != nil {
				return sum, err
			}
		}
		io, err := procFile(pid, "io")
		if err != nil {
			return sum, err
		}
		written, err := field(io, "write_bytes")
		if err != nil {
			return sum, err
		}
		stat, err := procFile(pid, "stat")
		if err != nil {
			return sum, err
		}
		children, err := childrenTime(stat)
		if err = errors.Join(err, countSwitches(pid, sum.threads)); err != nil {
			return sum, err
		}
		sum.CPU += clocks[exactClock]
		sum.UserTicks += clocks[userClock]
		sum.SystemTicks += clocks[tickClock] - clocks[userClock]
		sum.Children += children
		sum.Written += written
	}
	return sum.Since(Usage{}), nil
}

// Since returns the usage accumulated after before. Switches omits threads that have exited
// meanwhile, as idle workers of io_uring do.
func (u Usage) Since(before Usage) Usage {
	var switches int64
	for thread, count := range u.threads {
		switches += count - before.threads[thread]
	}
	return Usage{
		CPU: u.CPU - before.CPU, UserTicks: u.UserTicks - before.UserTicks, SystemTicks: u.SystemTicks - before.SystemTicks,
		Switches: switches, Written: u.Written - before.Written, Children: u.Children - before.Children, threads: u.threads,
	}
}

// User returns the part of CPU that was spent in user mode.
func (u Usage) User() time.Duration {
	ticks := u.UserTicks + u.SystemTicks
	if ticks <= 0 {
		return 0
	}
	return time.Duration(float64(u.CPU) * min(1, float64(u.UserTicks)/float64(ticks)))
}

// The kernel's three clocks of a process: CPUCLOCK_PROF, CPUCLOCK_VIRT and CPUCLOCK_SCHED.
const (
	tickClock = iota
	userClock
	exactClock
)

// cpuClock reads a clock of all threads of a process. Its id is made as clock_getcpuclockid(3) does.
func cpuClock(pid, kind int) (time.Duration, error) {
	var t syscall.Timespec
	if _, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, uintptr(^pid<<3|kind), uintptr(unsafe.Pointer(&t)), 0); errno != 0 {
		return 0, fmt.Errorf("cannot read the CPU clock of process %d: %w", pid, errno)
	}
	return time.Duration(t.Nano()), nil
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

// countSwitches stores the context switches of each thread. /proc/PID/status covers only the main
// thread.
func countSwitches(pid int, into map[string]int64) error {
	threads, err := os.ReadDir(filepath.Join("/proc", strconv.Itoa(pid), "task"))
	if err != nil {
		return err
	}
	for _, thread := range threads {
		status, err := procFile(pid, filepath.Join("task", thread.Name(), "status"))
		if err != nil {
			continue // the thread just exited
		}
		for _, name := range []string{"voluntary_ctxt_switches", "nonvoluntary_ctxt_switches"} {
			count, err := field(status, name)
			if err != nil {
				return err
			}
			into[thread.Name()] += count
		}
	}
	return nil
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
