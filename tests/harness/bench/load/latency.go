package load

import (
	"slices"
	"time"
)

// Latencies holds request latencies in any order.
type Latencies []time.Duration

// Quantile returns the nearest-rank q-quantile, for q in [0, 1], or 0 if l is empty. It sorts l.
func (l Latencies) Quantile(q float64) time.Duration {
	if len(l) == 0 {
		return 0
	}
	if !slices.IsSorted(l) {
		slices.Sort(l)
	}
	rank := int(q*float64(len(l))+0.999999) - 1 // the nearest rank, from 0
	return l[min(max(rank, 0), len(l)-1)]
}

// Milliseconds converts d to fractional milliseconds.
func Milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
