package stats

import "time"

// ReadUnlessStuck returns the result of read, which needs a lock that a slow log entry may hold for a
// long time. It gives up, with ok false, once stuck reports true. An abandoned read ends in the
// background when the lock is free; no read starts while stuck reports true, so they do not pile up.
func ReadUnlessStuck[T any](stuck func() bool, read func() T) (value T, ok bool) {
	const pollInterval = 50 * time.Millisecond
	if stuck() {
		return value, false
	}
	result := make(chan T, 1)
	go func() { result <- read() }()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	for {
		select {
		case value = <-result:
			return value, true
		case <-poll.C:
			if stuck() {
				return value, false
			}
		}
	}
}
