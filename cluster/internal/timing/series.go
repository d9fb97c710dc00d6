package timing

import (
	"math/bits"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// windowLength is how long a window accepts samples. A summary covers up to two windows.
const windowLength = 10 * time.Second

// series accumulates the durations of one kind of operation. Samples rotate its windows, so it
// needs no timer.
type series struct {
	total             api.Histogram
	current, previous window
	started           time.Time     // time of the first sample in current
	lastAt            time.Time     // time of the latest sample
	last              time.Duration // the latest sample
}

func (s *series) add(now time.Time, took time.Duration) {
	took = max(took, 0)
	s.total.Count++
	s.total.Sum += took
	for i, bound := range &api.HistogramBounds {
		if took <= bound {
			s.total.Buckets[i]++
			break
		}
	}
	if age := now.Sub(s.started); age >= windowLength {
		s.previous = s.current
		if age >= 2*windowLength {
			s.previous = window{}
		}
		s.current, s.started = window{}, now
	}
	s.current.counts[bucketOf(took)]++
	s.current.count++
	s.current.max = max(s.current.max, took)
	s.lastAt, s.last = now, took
}

func (s *series) summary(now time.Time) api.Timing {
	if s.total.Count == 0 {
		return api.Timing{}
	}
	r := api.Recent{Count: s.current.count + s.previous.count, Max: max(s.current.max, s.previous.max), Age: max(0, now.Sub(s.lastAt))}
	r.Median, r.P99 = min(s.percentile(50), r.Max), min(s.percentile(99), r.Max)
	return api.Timing{Histogram: s.total, Recent: r}
}

// percentile returns the upper bound of the bucket that holds the pth percentile of both windows.
func (s *series) percentile(p int64) time.Duration {
	count, seen := s.current.count+s.previous.count, int64(0)
	for i := range numBuckets - 1 {
		if seen += int64(s.current.counts[i]) + int64(s.previous.counts[i]); seen*100 >= count*p {
			return upperBound(i)
		}
	}
	return max(s.current.max, s.previous.max)
}

// A window has eight buckets per doubling of the duration. The last bucket holds everything above
// about a minute.
const numBuckets = 8 * 34

type window struct {
	counts [numBuckets]uint32
	count  int64
	max    time.Duration
}

func bucketOf(took time.Duration) int {
	shift := max(0, bits.Len64(uint64(took))-4)
	return min(8*shift+int(took>>shift), numBuckets-1)
}

// upperBound returns the longest duration in a bucket.
func upperBound(bucket int) time.Duration {
	shift := max(0, bucket/8-1)
	return time.Duration(bucket-8*shift+1)<<shift - 1
}
