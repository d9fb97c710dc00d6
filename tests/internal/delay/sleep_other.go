//go:build !linux

package delay

import "time"

type sleeper struct{}

func newSleeper() sleeper { return sleeper{} }

func (sleeper) until(due time.Time) { time.Sleep(time.Until(due)) }

func (sleeper) close() {}
