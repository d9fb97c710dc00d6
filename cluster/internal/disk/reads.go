package disk

import (
	"slices"
	"sync"
	"time"
)

// logReads holds the start times of the reads of the log that are in flight. There are few: one for Raft's main loop,
// and about one for each follower.
type logReads struct {
	mu     sync.Mutex
	starts []time.Duration // guarded by mu; by Config.Now, roughly oldest first
}

func (r *logReads) begin(start time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.starts = append(r.starts, start)
}

func (r *logReads) end(start time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	i := slices.Index(r.starts, start)
	r.starts = slices.Delete(r.starts, i, i+1)
}

// LogReadWait returns how long the oldest read of the log has been in flight, or 0 if there is none.
func (d *Disk) LogReadWait() time.Duration {
	d.reads.mu.Lock()
	defer d.reads.mu.Unlock()
	if len(d.reads.starts) == 0 {
		return 0
	}
	return d.cfg.Now() - d.reads.starts[0]
}
