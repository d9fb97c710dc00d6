package backup

import (
	"context"
	"io"
	"time"
)

const (
	// busyRate is how many log entries a second make a backup take all its rests. With fewer it
	// rests less, and on an idle node not at all.
	busyRate = 200
	// busyWindow is the time over which entries are counted.
	busyWindow = 50 * time.Millisecond
)

// Paced returns a writer for a large file that leaves the machine to the clients while they write.
// It fails once ctx has ended.
func (s *Source) Paced(ctx context.Context, w io.Writer) io.Writer {
	if s.Pace == nil {
		return untilDone{ctx, w}
	}
	return s.Pace(ctx, w, idleness(func() uint64 { return s.Machine.Applied().Index }, time.Now))
}

// idleness returns a function that says how idle the log is, from 0 to 1. It says 0 until it has
// watched for long enough.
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

type untilDone struct {
	ctx context.Context
	w   io.Writer
}

func (u untilDone) Write(b []byte) (int, error) {
	if err := u.ctx.Err(); err != nil {
		return 0, err
	}
	return u.w.Write(b)
}
