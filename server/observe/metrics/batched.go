package metrics

import (
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// A batchedHistogram records many equal values at the cost of one, which prometheus.Histogram cannot. It
// is safe for concurrent use.
type batchedHistogram struct {
	desc   *Desc
	bounds []float64 // inclusive upper bounds, ascending

	mu     sync.Mutex
	counts []uint64 // guarded by mu; the last element counts the values above all bounds
	sum    float64  // guarded by mu
}

func newBatchedHistogram(desc *Desc, bounds []float64) *batchedHistogram {
	return &batchedHistogram{desc: desc, bounds: bounds, counts: make([]uint64, len(bounds)+1)}
}

// observe records v n times.
func (h *batchedHistogram) observe(n int, v float64) {
	bucket, _ := slices.BinarySearch(h.bounds, v)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.counts[bucket] += uint64(n)
	h.sum += float64(n) * v
}

func (h *batchedHistogram) collect(s Scrape) {
	h.mu.Lock()
	counts, sum := slices.Clone(h.counts), h.sum
	h.mu.Unlock()
	buckets, seen := make(map[float64]uint64, len(h.bounds)), uint64(0)
	for i, bound := range h.bounds {
		seen += counts[i]
		buckets[bound] = seen
	}
	m, err := prometheus.NewConstHistogram(h.desc.desc, seen+counts[len(h.bounds)], sum, buckets)
	s.send(h.desc, m, err)
}
