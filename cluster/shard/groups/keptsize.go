package groups

import (
	"context"
	"time"
)

// Between two measurements of all kept copies, a node pauses measurePauseFactor times as long as the last one took, and
// at least minMeasurePause.
const (
	minMeasurePause    = time.Second
	measurePauseFactor = 100
)

// measureKept keeps the sizes of the kept copies current until ctx is done. It measures a new copy at once, and all
// copies periodically, because their keys expire.
func (l *local) measureKept(ctx context.Context) {
	stopped := func() bool { return ctx.Err() != nil }
	var due <-chan time.Time // nil unless a measurement is scheduled
	for pause := minMeasurePause; !stopped(); {
		changed := l.changed.C()
		l.Machine.MeasureKept(false, stopped)
		if due == nil && len(l.Machine.Shards().Releasable()) > 0 {
			due = time.After(pause)
		}
		select {
		case <-changed:
		case <-due:
			start := time.Now()
			l.Machine.MeasureKept(true, stopped)
			due, pause = nil, max(minMeasurePause, measurePauseFactor*time.Since(start))
		case <-ctx.Done():
		}
	}
}
