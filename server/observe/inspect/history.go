package inspect

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/observe/stats"
)

const (
	// SampleInterval is the time between two samples of a node's history.
	SampleInterval = 2 * time.Second
	maxSamples     = int(time.Hour / SampleInterval)
	// loadSamples is the number of intervals over which a report's load is averaged.
	loadSamples = 3
)

// Counters is a snapshot of a node's cumulative counters and gauges.
type Counters struct {
	// Latency counts data commands by how long the client waited. Administrative commands would distort it.
	Latency     stats.Histogram
	Commands    int64 // data commands
	Errors, OOM int64
	Evictions   int64 // negative if unknown, because the state machine is stuck
	Memory      diagnosis.Memory
	Clients     diagnosis.Clients
}

// A Sample describes a node during the interval that ends at Time. Latencies are 0 if nothing
// happened in the interval.
type Sample struct {
	Time int64 `json:"time"` // Unix milliseconds
	diagnosis.Load
	Sync     float64 `json:"sync_ms"` // mean duration of a log write
	Data     int64   `json:"data_bytes"`
	Resident int64   `json:"resident_bytes"`
	Clients  int64   `json:"clients"`
}

// history keeps a node's samples of the last hour.
type history struct {
	mu       sync.Mutex
	samples  []Sample      // guarded by mu; oldest first
	readings []reading     // guarded by mu; the last loadSamples+1, oldest first
	syncs    api.Histogram // guarded by mu; as of the last reading
}

type reading struct {
	at time.Time
	*Counters
}

func (h *history) record(now time.Time, c Counters, syncs api.Histogram) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r := reading{now, &c}
	if n := len(h.readings); n > 0 {
		s := Sample{
			Time: now.UnixMilli(), Load: loadBetween(h.readings[n-1], r),
			Data: c.Memory.Data, Resident: c.Memory.Resident, Clients: c.Clients.Connected,
		}
		if count := syncs.Count - h.syncs.Count; count > 0 {
			s.Sync = millis((syncs.Sum - h.syncs.Sum) / time.Duration(count))
		}
		h.samples = appendBounded(h.samples, s, maxSamples)
	}
	h.readings, h.syncs = appendBounded(h.readings, r, loadSamples+1), syncs
}

func appendBounded[T any](list []T, v T, limit int) []T {
	return append(list[max(0, len(list)+1-limit):], v)
}

// since returns the samples after the given Unix time in milliseconds.
func (h *history) since(ms int64) []Sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	i := slices.IndexFunc(h.samples, func(s Sample) bool { return s.Time > ms })
	if i < 0 {
		return []Sample{}
	}
	return slices.Clone(h.samples[i:])
}

// recent returns the load of the last few seconds, up to the counters c.
func (h *history) recent(now time.Time, c Counters) diagnosis.Load {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.readings) == 0 {
		return diagnosis.Load{}
	}
	return loadBetween(h.readings[0], reading{now, &c})
}

func loadBetween(from, to reading) diagnosis.Load {
	seconds := max(to.at.Sub(from.at), time.Millisecond).Seconds()
	rate := func(n int64) float64 { return math.Round(100*float64(n)/seconds) / 100 }
	evicted := int64(0)
	if from.Evictions >= 0 && to.Evictions >= 0 {
		evicted = to.Evictions - from.Evictions
	}
	latency := to.Latency
	for i := range latency {
		latency[i] -= from.Latency[i]
	}
	return diagnosis.Load{
		Commands: rate(to.Commands - from.Commands), Errors: rate(to.Errors - from.Errors), OOM: rate(to.OOM - from.OOM), Evictions: rate(evicted),
		LatencyP50: millis(latency.Percentile(50)), LatencyP99: millis(latency.Percentile(99)),
	}
}
