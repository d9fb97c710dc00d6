package snapshot

import (
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/replica"
)

// Bounds on the backoff after a snapshot fails validation. Retrying with the same state would fail
// again, and each attempt may write nearly the whole state to disk.
const (
	MinUnloadableBackoff = 30 * time.Second
	maxUnloadableBackoff = 10 * time.Minute
)

// validationBackoff records that the latest snapshot failed validation (fsm.ErrUnloadable), and
// when to retry. The zero value means no failure.
type validationBackoff struct {
	mu      sync.Mutex
	backoff time.Duration // guarded by mu
	retryAt time.Time     // guarded by mu
}

// fail records a failure and returns the backoff.
func (u *validationBackoff) fail(now time.Time) time.Duration {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.backoff = min(max(2*u.backoff, MinUnloadableBackoff), maxUnloadableBackoff)
	u.retryAt = now.Add(u.backoff)
	return u.backoff
}

// clear records that the node has a new snapshot.
func (u *validationBackoff) clear() {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.backoff, u.retryAt = 0, time.Time{}
}

// failed reports whether the latest snapshot failed validation.
func (u *validationBackoff) failed() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.backoff > 0
}

// backingOff reports whether it is too early for another automatic snapshot.
func (u *validationBackoff) backingOff(now time.Time) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return now.Before(u.retryAt)
}

// spaceBackoff returns the pause after consecutive failures of a snapshot that should not fit. It
// grows, because each attempt fills the volume.
func spaceBackoff(failures int) time.Duration {
	const maxDoublings = 5
	return replica.AdminTimeout << min(max(failures-1, 0), maxDoublings)
}
