//go:build linux

package peers

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// Confine restricts processes to the first of the cores that this process may use, until release is called.
func Confine(pids []int, cores int) (release func() error, err error) {
	var all, some unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		return nil, err
	}
	if all.Count() < cores {
		return nil, fmt.Errorf("this needs %d cores, and has %d", cores, all.Count())
	}
	for cpu := 0; some.Count() < cores; cpu++ {
		if all.IsSet(cpu) {
			some.Set(cpu)
		}
	}
	release = func() error { return setAffinity(pids, &all) }
	if err := setAffinity(pids, &some); err != nil {
		return nil, errors.Join(err, release())
	}
	return release, nil
}

func setAffinity(pids []int, to *unix.CPUSet) error {
	for _, pid := range pids {
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		if err != nil {
			return err
		}
		for _, thread := range threads {
			tid, _ := strconv.Atoi(thread.Name()) // always decimal
			// A thread may have exited, and some kernels refuse to move io_uring's workers.
			if err := unix.SchedSetaffinity(tid, to); err != nil && !errors.Is(err, unix.ESRCH) && !errors.Is(err, unix.EINVAL) {
				return err
			}
		}
	}
	return nil
}
