//go:build linux

package peers

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// sync calls fsync for each file that it is given, and with -d fdatasync.
func TestDelayIsAddedToEachSync(t *testing.T) {
	const delay = 100 * time.Millisecond
	p := &processes{opts: Options{Dir: t.TempDir(), Delay: delay}}
	preload, err := p.preload(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	wrapper, err := p.wrapper(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	sync, err := exec.LookPath("sync")
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(p.opts.Dir, "slow.so")
	for _, way := range [][]string{{"env", preload}, {wrapper}} {
		for _, flag := range []string{"--", "-d"} {
			start := time.Now()
			out, err := exec.Command(way[0], append(way[1:], sync, flag, file, file)...).CombinedOutput()
			if took := time.Since(start); err != nil || took < 2*delay {
				t.Errorf("%s sync %s took %s: %v: %s", way, flag, took, err, out)
			}
		}
	}
}

func TestSwitchesCoverAllThreads(t *testing.T) {
	const threads, naps = 3, 200
	before, err := UsageOf([]int{os.Getpid()})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	for range threads {
		go func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			for range naps {
				syscall.Nanosleep(&syscall.Timespec{Nsec: 500_000}, nil)
			}
			done <- struct{}{}
		}()
	}
	for range threads {
		<-done
	}
	after, err := UsageOf([]int{os.Getpid()})
	if got := after.Since(before).Switches; err != nil || got < 2*naps {
		t.Errorf("%d switches for %d naps, %v", got, threads*naps, err)
	}
}

func TestParseCount(t *testing.T) {
	if got, err := parseCount("a warning\n1234;;raw_syscalls:sys_enter;5000;100.00;;\n"); got != 1234 || err != nil {
		t.Errorf("%d, %v", got, err)
	}
	if _, err := parseCount("<not supported>;;raw_syscalls:sys_enter;0;100.00;;\n"); err == nil {
		t.Error("output without a count was accepted")
	}
}
