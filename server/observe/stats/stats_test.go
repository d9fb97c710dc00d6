package stats

import (
	"slices"
	"testing"
	"time"
)

func TestRates(t *testing.T) {
	start := time.Unix(100, 0)
	s := New(start)
	s.Commands.Add(10)
	s.BytesIn.Add(100)
	s.BytesOut.Add(200)
	if ops, in, out := s.Rates(start.Add(2 * time.Second)); ops != 5 || in != 50 || out != 100 {
		t.Errorf("got %v %v %v", ops, in, out)
	}
	s.Commands.Add(1000)
	if ops, _, _ := s.Rates(start.Add(2*time.Second + minRateWindow/2)); ops != 5 {
		t.Errorf("too soon: got %v", ops)
	}
}

// Reset zeroes INFO's counters but not Prometheus's.
func TestReset(t *testing.T) {
	s := New(time.Unix(100, 0))
	s.Connections.Add(3)
	s.Error("ERR no")
	s.Reset(Keyspace{Hits: 7})
	s.Connections.Add(1)
	if n := s.SinceReset(Keyspace{Hits: 9}); n != (Counts{Connections: 1, Keyspace: Keyspace{Hits: 2}}) {
		t.Errorf("got %+v", n)
	}
	if words, _ := s.Errors(); len(words) != 0 {
		t.Errorf("got %v", words)
	}
	if n := s.Connections.Load(); n != 4 {
		t.Errorf("%d connections in all", n)
	}
}

// Each bucket ends at most 6% above its durations, and the steps match Redis's.
func TestHistogram(t *testing.T) {
	for took := time.Microsecond; took < time.Minute; took += took / 7 {
		i := bucketOf(took)
		if end := bucketUpperBound(i); took >= end || float64(end) > 1.07*float64(took)+64 {
			t.Fatalf("%v is in a bucket that ends at %v", took, end)
		}
		if i > 0 && took < bucketUpperBound(i-1) {
			t.Fatalf("%v is above its bucket", took)
		}
	}
	if i := bucketOf(time.Hour); i != numBuckets-1 {
		t.Errorf("an hour is in bucket %d of %d", i, numBuckets)
	}
	var h Histogram
	for took, n := range map[time.Duration]int64{0: 1, 3 * time.Microsecond: 90, 12 * time.Millisecond: 8, 5 * time.Millisecond: 1} {
		h[bucketOf(took)] += n
	}
	want := []Step{{1, 1}, {4, 91}, {8454, 92}, {16908, 100}}
	if got := h.Steps(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if p := h.Percentile(50); p < 3*time.Microsecond || p > 3200 {
		t.Errorf("the median is %v", p)
	}
	if p := h.Percentile(99); p < 12*time.Millisecond || p > 12800*time.Microsecond {
		t.Errorf("the 99th percentile is %v", p)
	}
}
