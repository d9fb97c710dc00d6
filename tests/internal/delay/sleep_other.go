//go:build !linux

package delay

import "time"

func sleepUntil(due time.Time) { time.Sleep(time.Until(due)) }
