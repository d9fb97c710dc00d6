package wire

import (
	"errors"
	"fmt"
	"math"
	"net"
	"os"
	"sync/atomic"
	"time"
)

const (
	// stallTimeout is how long a client waits for the server while no client makes progress.
	stallTimeout = 30 * time.Second
	// stallCheckInterval is the longest time that one check adds to a stall. So a pause of this
	// process does not look like a hang of the server.
	stallCheckInterval = time.Second
	forever            = time.Duration(math.MaxInt64)
)

var errStalled = failf(hang, "no client made progress for %v", stallTimeout)

// pace slows one direction of a connection for some time. The zero value is full speed.
type pace struct {
	after    int // bytes that pass at full speed first
	rate     int // bytes per second; 0 stops the transfer
	duration time.Duration
}

func (p pace) String() string {
	switch {
	case p.duration == 0 || p.duration == forever:
		return ""
	case p.rate == 0:
		return fmt.Sprintf(" (for %v after %d bytes)", p.duration, p.after)
	}
	return fmt.Sprintf(" (%d bytes/s for %v)", p.rate, p.duration)
}

// throttle applies a pace. It belongs to the goroutine that reads, or to the one that writes.
type throttle struct {
	pace
	released <-chan struct{} // ends the pace early when it is closed
	passed   int
	start    time.Time
}

// wait returns how many of n bytes may be transferred next, and whether the pace is in effect.
func (t *throttle) wait(n int) (allowed int, paced bool) {
	const slicesPerSecond = 10
	if t.duration == 0 {
		return n, false
	}
	if t.passed < t.after {
		return min(n, t.after-t.passed), false
	}
	if t.start.IsZero() {
		t.start = time.Now()
	}
	delay := t.duration
	if t.rate > 0 {
		delay = min(delay, time.Duration(t.passed-t.after)*time.Second/time.Duration(t.rate))
	}
	select {
	case <-time.After(delay - time.Since(t.start)):
		if time.Since(t.start) < t.duration {
			return min(n, t.rate/slicesPerSecond), true
		}
	case <-t.released:
	}
	t.duration = 0
	return n, false
}

// socket is a TCP connection, below any TLS, that applies a pace and detects hangs.
//
// A client hangs if neither it nor the run makes progress. So on a busy machine a client may wait
// for its turn as long as others are served. Paced transfers do not count for the run, because no
// client should have to wait for a slow one.
type socket struct {
	net.Conn
	reads, writes throttle
	own           atomic.Int64  // bytes transferred
	run           *atomic.Int64 // progress of all clients
	paused        atomic.Bool   // a read is waiting for its pace
	background    bool          // transfers do not count for the run
	subscribed    bool          // reads wait without a limit
}

func (s *socket) Read(b []byte) (int, error) {
	s.paused.Store(true)
	allowed, paced := s.reads.wait(len(b))
	s.paused.Store(false)
	for watch := s.watch(); ; {
		// If setting the deadline fails, the read fails too.
		_ = s.SetReadDeadline(time.Now().Add(stallCheckInterval))
		n, err := s.Conn.Read(b[:allowed])
		s.count(&s.reads, n, paced)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if !s.subscribed && watch.stalled() {
			return 0, errStalled
		}
	}
}

func (s *socket) Write(b []byte) (written int, err error) {
	const maxChunk = 256 << 10
	for watch := s.watch(); written < len(b); {
		allowed, paced := s.writes.wait(min(maxChunk, len(b)-written))
		_ = s.SetWriteDeadline(time.Now().Add(stallCheckInterval)) // fails only if the write will
		n, err := s.Conn.Write(b[written : written+allowed])
		s.count(&s.writes, n, paced)
		written += n
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			return written, err
		}
		if watch.stalled() {
			return written, errStalled
		}
	}
	return written, nil
}

func (s *socket) count(t *throttle, n int, paced bool) {
	t.passed += n
	s.own.Add(int64(n))
	if !paced && !s.background {
		s.run.Add(int64(n))
	}
}

func (s *socket) progress() int64 { return s.own.Load() + s.run.Load() }

func (s *socket) watch() watchdog {
	return watchdog{socket: s, progress: s.progress(), checked: time.Now()}
}

// watchdog measures how long a socket has been waiting without progress.
type watchdog struct {
	socket   *socket
	progress int64
	checked  time.Time
	idle     time.Duration
}

// stalled reports whether there was no progress for stallTimeout. Call it at least once per stallCheckInterval.
func (w *watchdog) stalled() bool {
	w.idle += min(time.Since(w.checked), stallCheckInterval)
	w.checked = time.Now()
	if progress := w.socket.progress(); progress != w.progress {
		w.progress, w.idle = progress, 0
	}
	return w.idle >= stallTimeout
}
