// Package sleep waits for a duration unless a context ends first. Every wait has its own timer;
// periodic work that runs on an idle node uses package ticker instead.
package sleep

import (
	"context"
	"time"
)

// For waits for d, or until ctx is done. It reports whether ctx is still alive, so a loop on its
// result ends even if d is zero.
func For(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// A Backoff is a series of waits, each twice as long as the one before, up to a limit.
type Backoff struct {
	first, limit, next time.Duration
}

// NewBackoff returns a Backoff whose waits grow from first to limit.
func NewBackoff(first, limit time.Duration) *Backoff {
	return &Backoff{first: first, limit: limit, next: first}
}

// Wait is like For, with the next duration of the series.
func (b *Backoff) Wait(ctx context.Context) bool {
	d := b.next
	b.next = min(2*d, b.limit)
	return For(ctx, d)
}

// Reset starts the series again.
func (b *Backoff) Reset() { b.next = b.first }
