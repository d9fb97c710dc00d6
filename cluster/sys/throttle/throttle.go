// Package throttle slows down background writers, so that they leave CPU and disk to clients.
package throttle

import (
	"context"
	"io"
	"time"
)

const (
	// restShare says that a Writer rests four times as long as it works: so it takes a
	// fifth of a core, and of the disk.
	restShare = 4
	// workStretch is the shortest time it works between two rests. A rest takes at least a
	// millisecond, so with shorter stretches the whole would take ten times as long.
	workStretch = 250 * time.Microsecond
	// longestRest limits a rest: if the disk hung for a while, there is no need to rest four
	// times as long.
	longestRest = 100 * time.Millisecond
)

// Writer writes large files in the background, without slowing down clients: after each
// stretch of work, which includes producing the data, it rests. On a busy machine a
// stretch takes longer, and so does the rest. Nobody waits for the file, or only somebody
// who can (SAVE). Write fails once ctx has ended.
type Writer struct {
	ctx  context.Context
	w    io.Writer
	now  func() time.Time
	rest func(context.Context, time.Duration)
	// haste, from 0 to 1, is how much of the rest is skipped; nil means 0.
	haste func() float64

	began time.Time // when the current stretch began
}

// NewWriter returns one that writes to w. haste says what share of each rest is left out, from
// 0 to 1; nil is always 0.
func NewWriter(ctx context.Context, w io.Writer, haste func() float64) *Writer {
	return &Writer{ctx: ctx, w: w, now: time.Now, rest: sleep, haste: haste, began: time.Now()}
}

// Write writes b, and rests if it is time to.
func (p *Writer) Write(b []byte) (int, error) {
	if err := p.ctx.Err(); err != nil {
		return 0, err
	}
	n, err := p.w.Write(b)
	if worked := p.now().Sub(p.began); worked >= workStretch {
		if d := p.due(worked); d > 0 {
			p.rest(p.ctx, d)
		}
		p.began = p.now()
	}
	return n, err
}

// due returns how long to rest after working that long.
func (p *Writer) due(worked time.Duration) time.Duration {
	share := float64(restShare)
	if p.haste != nil {
		share *= 1 - min(1, max(0, p.haste()))
	}
	return min(longestRest, time.Duration(share*float64(worked)))
}

// sleep sleeps for d or until ctx ends.
func sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}
