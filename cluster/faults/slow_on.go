//go:build (slowdisk || faults) && linux

package faults

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
)

var diskDelay = openDelay(os.Getenv("RAFTKV_SLOW_DISK"))

// delay simulates disk latency with a timerfd, because Go's timers can fire a millisecond late in
// an idle process.
type delay struct {
	sync.Mutex
	duration unix.ItimerSpec
	timer    syscall.RawConn
}

// openDelay creates a delay for the duration in text. It returns nil if no delay is configured.
func openDelay(text string) *delay {
	os.Unsetenv("RAFTKV_SLOW_DISK") // the server rejects unknown RAFTKV_ variables
	by, err := time.ParseDuration(cmp.Or(text, "0"))
	if err == nil && by <= 0 {
		return nil
	}
	d, fd := &delay{duration: unix.ItimerSpec{Value: unix.NsecToTimespec(int64(by))}}, 0
	if err == nil {
		fd, err = unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	}
	if err == nil {
		d.timer, err = os.NewFile(uintptr(fd), "timer").SyscallConn()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "RAFTKV_SLOW_DISK:", err)
		os.Exit(2)
	}
	return d
}

// SlowDisk waits for the duration in RAFTKV_SLOW_DISK. Like an io_uring write, it blocks no thread.
func SlowDisk() {
	if diskDelay == nil {
		return
	}
	diskDelay.Lock()
	defer diskDelay.Unlock()
	set := false
	_ = diskDelay.timer.Read(func(fd uintptr) bool { // cannot fail: the timer is never closed
		if !set {
			set = true
			_, _, errno := unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, fd, 0, uintptr(unsafe.Pointer(&diskDelay.duration)), 0, 0, 0)
			return errno != 0
		}
		var count uint64
		_, _, errno := unix.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(&count)), 8)
		return errno != unix.EAGAIN
	})
}

var diskRate = parseRate(os.Getenv("RAFTKV_DISK_RATE"))

func parseRate(text string) uint64 {
	os.Unsetenv("RAFTKV_DISK_RATE")
	rate, err := strconv.ParseUint(cmp.Or(text, "0"), 10, 64)
	if err != nil {
		fmt.Fprintln(os.Stderr, "RAFTKV_DISK_RATE:", err)
		os.Exit(2)
	}
	return rate
}

// LimitRate waits as long as writing entries takes at RAFTKV_DISK_RATE. Log writes never overlap.
func LimitRate(entries []*raft.Log) {
	if diskRate == 0 {
		return
	}
	bytes := 0
	for _, e := range entries {
		bytes += len(e.Data)
	}
	time.Sleep(time.Duration(float64(bytes) / float64(diskRate) * float64(time.Second)))
}
