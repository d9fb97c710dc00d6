package delay

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// A sleeper waits on a timerfd, because the timers of an idle Go process are up to a millisecond late, and a
// sleeping thread keeps its processor from the other relays.
type sleeper struct {
	fd    int
	timer *os.File
}

func newSleeper() sleeper {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return sleeper{}
	}
	return sleeper{fd, os.NewFile(uintptr(fd), "timerfd")}
}

func (s sleeper) until(due time.Time) {
	if left := time.Until(due); left > 0 && s.timer != nil {
		spec := unix.ItimerSpec{Value: unix.NsecToTimespec(left.Nanoseconds())}
		if unix.TimerfdSettime(s.fd, 0, &spec, nil) == nil {
			var expirations [8]byte
			_, _ = s.timer.Read(expirations[:])
		}
	}
	time.Sleep(time.Until(due)) // returns at once, unless the timer failed
}

func (s sleeper) close() { _ = s.timer.Close() }
