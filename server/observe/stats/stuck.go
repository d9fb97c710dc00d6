package stats

import "time"

// ReadUnlessStuck calls read, which may block on a lock held while a slow log entry is applied, and
// returns its result. If stuck reports true first, ReadUnlessStuck returns false and lets read
// finish in the background. It does not call read while stuck reports true, so abandoned calls do
// not pile up.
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
