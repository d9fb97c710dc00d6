package stats

import "time"

// ReadUnlessStuck returns the result of read, which may block on a lock held by a slow log entry.
// It gives up and returns false once stuck reports true. An abandoned read finishes in the
// background; none is started while stuck reports true, so they do not pile up.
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
