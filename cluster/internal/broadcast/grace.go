package broadcast

import "time"

// When leadership moves, nodes wait for each other so that no message is lost. Each wait has a short
// timeout, which a grace period extends while the other node counts as alive. A member that has exited or
// has been unreachable for some time therefore delays messages only briefly.
const (
	// drainTimeout is how long a node keeps reading from a former leader.
	drainTimeout = 200 * time.Millisecond
	// joinTimeout is how long a new leader waits for followers. It exceeds drainTimeout, because they
	// drain first.
	joinTimeout = 300 * time.Millisecond
	// maxGrace limits an extended wait. It is the longest stall of a node that loses no message.
	maxGrace = 2 * time.Second
	// graceInterval is how often an extended wait checks whether the other node still counts as alive.
	graceInterval = 20 * time.Millisecond
)

// afterGrace calls giveUp once timeout has passed and extend returns false, or after maxGrace. Both
// run with h.mu held.
func (h *Hub) afterGrace(timeout time.Duration, extend func() bool, giveUp func()) {
	end := time.Now().Add(maxGrace)
	var check func()
	check = func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if time.Now().Before(end) && extend() {
			time.AfterFunc(graceInterval, check)
		} else {
			giveUp()
		}
	}
	time.AfterFunc(timeout, check)
}
