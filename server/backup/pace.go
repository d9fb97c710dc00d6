package backup

import (
	"context"
	"io"
	"time"
)

const (
	// busyRate is the number of log entries applied per second at which backups are fully
	// throttled. Below this rate, throttling decreases linearly to zero.
	busyRate = 200
	// busyWindow is the interval over which the rate of applied entries is measured.
	busyWindow = 50 * time.Millisecond
)

// Paced wraps w so that writing a large file yields to client writes. The writer fails once ctx is
// done.
func (s *Source) Paced(ctx context.Context, w io.Writer) io.Writer {
	if s.Pace == nil {
		return contextWriter{ctx, w}
	}
	return s.Pace(ctx, w, idleness(func() uint64 { return s.Machine.Applied().Index }, time.Now))
}

// idleness returns a function that reports how idle the node is, from 0 (at busyRate or above) to 1
// (no entries applied). The function returns 0 until the first busyWindow has elapsed.
func idleness(applied func() uint64, now func() time.Time) func() float64 {
	index, since, idle := applied(), now(), 0.0
	return func() float64 {
		if t := now(); t.Sub(since) >= busyWindow {
			next := applied()
			idle = max(0, 1-float64(next-index)/t.Sub(since).Seconds()/busyRate)
			index, since = next, t
		}
		return idle
	}
}

type contextWriter struct {
	ctx context.Context
	w   io.Writer
}

func (u contextWriter) Write(b []byte) (int, error) {
	if err := u.ctx.Err(); err != nil {
		return 0, err
	}
	return u.w.Write(b)
}
