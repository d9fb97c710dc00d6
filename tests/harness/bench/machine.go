//go:build linux

package bench

import (
	"errors"
	"runtime"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// hypervisor returns the name of this machine's hypervisor, or "none".
func hypervisor() string { return hypervisorIn(output("env", "LC_ALL=C", "lscpu")) }

func hypervisorIn(lscpu string) string {
	_, rest, virtual := strings.Cut(lscpu, "Hypervisor vendor:")
	switch {
	case virtual:
		name, _, _ := strings.Cut(rest, "\n")
		return strings.TrimSpace(name)
	case strings.Contains(lscpu, " GenuineIntel"), strings.Contains(lscpu, " AuthenticAMD"):
		return "none"
	}
	return "unknown" // other architectures do not report it
}

// wakeUps measures Conditions.WakeUp. A core that has been idle for long sleeps deeper, and in a
// virtual machine the host has to wake it.
func wakeUps() (micros [2]float64, err error) {
	for i, sleep := range []time.Duration{20 * time.Microsecond, time.Millisecond} {
		if micros[i], err = wakeUp(sleep); err != nil {
			break
		}
	}
	return micros, err
}

// wakeUp returns the median time in microseconds from a pipe write until a thread that has been
// blocked in read for sleep receives it.
func wakeUp(sleep time.Duration) (float64, error) {
	const times = 200
	var pipe [2]int
	if err := syscall.Pipe2(pipe[:], syscall.O_CLOEXEC); err != nil {
		return 0, err
	}
	defer syscall.Close(pipe[0])
	var written, woken [times]time.Time
	reader := make(chan error)
	go func() {
		reader <- onCore(1, func() (err error) {
			for i := 0; i < times && err == nil; i++ {
				_, err = syscall.Read(pipe[0], []byte{0})
				woken[i] = time.Now()
			}
			return err
		})
	}()
	err := onCore(0, func() (err error) {
		for i := 0; i < times && err == nil; i++ {
			for start := time.Now(); time.Since(start) < sleep; { // spin, because a sleep would overshoot
			}
			written[i] = time.Now()
			_, err = syscall.Write(pipe[1], []byte{0})
		}
		return err
	})
	err = errors.Join(err, syscall.Close(pipe[1]), <-reader)
	var all []float64
	for i := range times {
		all = append(all, microseconds(woken[i].Sub(written[i])))
	}
	return Median(all), err
}

func microseconds(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }

// coreSet has a bit for each core.
type coreSet [64]uint64

// onCore runs a function on the nth of the cores that this process may use, or on the last one.
func onCore(nth int, run func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var allowed, one coreSet
	if err := affinity(syscall.SYS_SCHED_GETAFFINITY, &allowed); err != nil {
		return err
	}
	for core := 0; core < 64*len(allowed) && nth >= 0; core++ {
		if bit := uint64(1) << (core % 64); allowed[core/64]&bit != 0 {
			one = coreSet{}
			one[core/64] = bit
			nth--
		}
	}
	if err := affinity(syscall.SYS_SCHED_SETAFFINITY, &one); err != nil {
		return err
	}
	return errors.Join(run(), affinity(syscall.SYS_SCHED_SETAFFINITY, &allowed))
}

// affinity gets or sets the cores of this thread.
func affinity(call uintptr, cores *coreSet) error {
	if _, _, errno := syscall.Syscall(call, 0, unsafe.Sizeof(*cores), uintptr(unsafe.Pointer(cores))); errno != 0 {
		return errno
	}
	return nil
}
