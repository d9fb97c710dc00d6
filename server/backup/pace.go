package backup

import (
	"context"
	"io"
	"time"
)

const (
	// busyRate is the log rate, in entries per second, at which backups are fully throttled.
	// Throttling falls linearly to none on an idle node.
	busyRate = 200
	// busyWindow is the sampling interval for that rate.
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

// idleness returns a function that measures how idle the log is, from 0 to 1. It returns 0 until
// the first window has elapsed.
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
