package stats

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// A histogram has 16 buckets per doubling of the duration, so a bucket is at most 6% wide. Below
// 1µs buckets are 64ns wide; the last bucket holds everything above 68s.
const (
	unitShift  = 6 // shift that converts nanoseconds to units of 64ns
	maxUnits   = 1<<30 - 1
	numBuckets = 16*25 + 32
)

// histogram counts calls by duration.
type histogram [numBuckets]atomic.Int64

// Histogram is a snapshot of a latency histogram.
type Histogram [numBuckets]int64

// Add counts one call.
func (h *Histogram) Add(took time.Duration) { h[bucketOf(took)]++ }

func bucketOf(took time.Duration) int {
	n := min(uint64(max(took, 0))>>unitShift, maxUnits)
	if n < 32 {
		return int(n)
	}
	e := bits.Len64(n) - 5
	return 16*e + int(n>>e)
}

// bucketUpperBound returns the exclusive upper bound of a bucket.
func bucketUpperBound(bucket int) time.Duration {
	if bucket < 32 {
		return time.Duration(bucket+1) << unitShift
	}
	e := bucket/16 - 1
	return time.Duration(bucket-16*e+1) << e << unitShift
}

// Step is the number of calls that took at most Micros microseconds.
type Step struct{ Micros, Calls int64 }

// Steps returns the cumulative distribution for LATENCY HISTOGRAM. The bounds start at 1µs and
// double with each step; steps that add no calls are omitted. As in Redis, the bounds are slightly
// above powers of two.
func (h *Histogram) Steps() (steps []Step) {
	sum := int64(0)
	for i := 0; i < numBuckets; i += 16 {
		before := sum
		for _, n := range h[i : i+16] {
			sum += n
		}
		if sum > before {
			steps = append(steps, Step{(1032<<(i/16) - 1) / 1000, sum})
		}
	}
	return steps
}

// Percentile returns the pth percentile, overestimated by at most 6%.
func (h *Histogram) Percentile(p float64) time.Duration {
	all, sum := int64(0), int64(0)
	for _, n := range h {
		all += n
	}
	for i, n := range h {
		if sum += n; n > 0 && float64(sum)*100 >= p*float64(all) {
			return bucketUpperBound(i) - 1
		}
	}
	return 0
}
