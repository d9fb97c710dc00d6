package proc

import "time"

// WithBackoff returns check with a growing pause after each failure. Use it to poll with a costly check, such as one that
// starts a process.
func WithBackoff(check func() error) func() error {
	const minPause, maxPause = 100 * time.Millisecond, time.Second
	pause := minPause
	return func() error {
		err := check()
		if err != nil {
			time.Sleep(pause)
			pause = min(2*pause, maxPause)
		}
		return err
	}
}
