package tiering

import (
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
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
