package broadcast

import (
	"sync/atomic"
	"time"
)

const (
	// minSilence is the lower bound of a watchdog's timeout. It must exceed maxGrace, because a healthy leader may stop
	// reading for that long while it waits for another follower.
	minSilence = maxGrace * 3 / 2
	// watchdogInterval is how often a watchdog checks its feed.
	watchdogInterval = 100 * time.Millisecond
)

// A watchdog aborts a follower's feed if the leader owes an answer and the feed makes no progress. Publishers
// may then send later messages through another node, and the abort keeps the earlier ones from arriving after
// them. The watchdog counts checks instead of time, so a pause of this node is not held against the leader.
type watchdog struct {
	feed    Feed
	timeout time.Duration
	waiting func() bool // reports whether the leader owes an answer

	running atomic.Bool
}

// start checks the feed for as long as the leader owes an answer. It does not block.
func (w *watchdog) start() {
	if !w.running.Swap(true) {
		w.checkLater(w.feed.Progress(), 0)
	}
}

func (w *watchdog) checkLater(progress uint64, silence time.Duration) {
	time.AfterFunc(watchdogInterval, func() {
		switch now := w.feed.Progress(); {
		case !w.waiting():
			// Check again, because a concurrent call of start does nothing while running is still set.
			if w.running.Store(false); w.waiting() {
				w.start()
			}
		case now != progress:
			w.checkLater(now, 0)
		case silence+watchdogInterval < w.timeout:
			w.checkLater(now, silence+watchdogInterval)
		default:
			w.feed.Abort()
		}
	})
}
