package stats

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// This file has the views that Reset does not affect, for Prometheus.

// Total holds a command's counters since startup, including those of its subcommands.
type Total struct {
	Name   string // lower case
	Errors int64  // calls that were rejected or failed
	Took   api.Histogram
}

// Totals returns the counters of the commands seen so far, sorted by name.
func (s *Stats) Totals() []Total {
	l := &s.commands
	l.mu.Lock()
	list := l.sortedLocked()
	l.mu.Unlock()
	slices.SortFunc(list, func(a, b *Command) int { return cmp.Compare(a.container, b.container) })
	var totals []Total
	for _, c := range list {
		if len(totals) == 0 || totals[len(totals)-1].Name != c.container {
			totals = append(totals, Total{Name: c.container})
		}
		t := &totals[len(totals)-1]
		t.Errors += c.rejected.Load() + c.failed.Load()
		c.addTo(&t.Took)
	}
	return totals
}

// Read records n reads that were answered together after took.
func (s *Stats) Read(n int, took time.Duration) { s.reads.Ran(n, took) }

// ReadLatency returns the durations passed to Read.
func (s *Stats) ReadLatency() (h api.Histogram) {
	s.reads.addTo(&h)
	return h
}

// addTo adds c's calls to h. A call within 6% below one of h's bounds may count as above it.
func (c *Command) addTo(h *api.Histogram) {
	h.Sum += time.Duration(c.nanos.Load())
	for i := range c.took {
		n := c.took[i].Load()
		if n == 0 {
			continue
		}
		h.Count += n
		if k, _ := slices.BinarySearch(api.HistogramBounds[:], bucketUpperBound(i)-1); k < len(h.Buckets) {
			h.Buckets[k] += n
		}
	}
}

// knownCodes lists the error codes that the server itself returns, in sorted order. Scripts can
// return any code, so the others share one counter.
var knownCodes = [...]string{
	"BUSY", "BUSYGROUP", "BUSYKEY", "CLUSTERDOWN", "CROSSSLOT", "DENIED", "ERR", "EXECABORT", "FIELDEXPIRY", "INVALIDOBJ",
	"KEYREUSED", "LOADING", "MISCONF", "MOVED", "NOAUTH", "NOGOODSLAVE", "NOGROUP", "NOPERM", "NOPROTO", "NOSCRIPT",
	"NOSESSION", "NOTBUSY", "NOTEMPTY", "OOM", "READONLY", "REDIRECT", "REPLYLOST", "SEQREUSED", "SEQTOOOLD", "TRYAGAIN",
	"UNBLOCKED", "UNKNOWN", "WRONGPASS", "WRONGTYPE",
}

// codeIndex returns the index of code in knownCodes, or len(knownCodes).
func codeIndex(code string) int {
	if i, ok := slices.BinarySearch(knownCodes[:], code); ok {
		return i
	}
	return len(knownCodes)
}

// ErrorTotals yields the number of error replies since startup for each known code, and for
// "other". It includes zeros, so that the first error of a kind shows as an increase.
func (s *Stats) ErrorTotals() iter.Seq2[string, int64] {
	s.codes.mu.Lock()
	totals := s.codes.totals
	s.codes.mu.Unlock()
	return func(yield func(string, int64) bool) {
		for i, code := range knownCodes {
			if !yield(code, totals[i]) {
				return
			}
		}
		yield("other", totals[len(knownCodes)])
	}
}
