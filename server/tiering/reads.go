package tiering

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/observe/stats"
)

// TimeReads returns files that report the duration of each Read to m. Scans, such as a backup's, are not timed.
func (m *Monitor) TimeReads(files fsm.ColdFiles) fsm.ColdFiles { return timedFiles{files, &m.reads} }

// ReadTimes returns the durations of all reads so far.
func (m *Monitor) ReadTimes() api.Histogram {
	m.reads.mu.Lock()
	defer m.reads.mu.Unlock()
	return m.reads.coarse
}

// WatchReads calls setStuck once a second until ctx is done, with whether a read of a cold value has been hanging for
// api.StuckTimeout. hungRead returns how long a read has been hanging, or 0. Unlike Monitor.Run, WatchReads never waits
// for Apply.
func WatchReads(ctx context.Context, hungRead func() time.Duration, setStuck func(bool)) {
	for wasHung := false; sleep.For(ctx, checkInterval); {
		hung := hungRead()
		// Require two checks in a row: after the process was paused, any read in flight looks hung at the first check.
		setStuck(wasHung && hung > api.StuckTimeout-checkInterval)
		wasHung = hung > 0
	}
}

type timedFiles struct {
	fsm.ColdFiles
	times *readTimes
}

func (f timedFiles) Read(ref fsm.ColdRef) ([]byte, error) {
	start := time.Now()
	value, err := f.ColdFiles.Read(ref)
	f.times.add(time.Since(start))
	return value, err
}

// readTimes counts reads by their duration.
type readTimes struct {
	mu     sync.Mutex
	coarse api.Histogram   // guarded by mu; for metrics
	fine   stats.Histogram // guarded by mu; for percentiles
}

func (r *readTimes) add(took time.Duration) {
	bucket, _ := slices.BinarySearch(api.HistogramBounds[:], took)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fine.Add(took)
	if r.coarse.Count, r.coarse.Sum = r.coarse.Count+1, r.coarse.Sum+took; bucket < len(r.coarse.Buckets) {
		r.coarse.Buckets[bucket]++
	}
}

func (r *readTimes) percentiles() stats.Histogram {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.fine
}
