package timing

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

const ms = time.Millisecond

var epoch = time.Unix(1e9, 0)

func TestBucketError(t *testing.T) {
	for d := time.Duration(0); d < time.Minute; d += d/37 + 1 {
		if got := upperBound(bucketOf(d)); got < d || got > d+d/8 {
			t.Fatalf("%v is in a bucket that ends at %v", d, got)
		}
	}
}

func TestRecent(t *testing.T) {
	var s series
	for _, step := range []struct {
		name     string
		at, took time.Duration
		n        int
		want     api.Recent
	}{
		{"first samples", 0, ms, 98, api.Recent{Count: 98, Median: ms, P99: ms, Max: ms}},
		{"outliers", 5 * time.Second, 60 * ms, 2, api.Recent{Count: 100, Median: 1<<20 - 1, P99: 60 * ms, Max: 60 * ms}},
		{"second window", 12 * time.Second, ms, 100, api.Recent{Count: 200, Median: 1<<20 - 1, P99: 1<<20 - 1, Max: 60 * ms}},
		{"outliers expire", 23 * time.Second, ms, 1, api.Recent{Count: 101, Median: ms, P99: ms, Max: ms}},
		{"after a pause", time.Hour, time.Hour, 1, api.Recent{Count: 1, Median: time.Hour, P99: time.Hour, Max: time.Hour}},
	} {
		for range step.n {
			s.add(epoch.Add(step.at), step.took)
		}
		step.want.Age = time.Minute
		if got := s.summary(epoch.Add(step.at + time.Minute)).Recent; got != step.want {
			t.Errorf("%s: got %+v, want %+v", step.name, got, step.want)
		}
	}
	want := api.Histogram{Count: 202, Sum: 319*ms + time.Hour}
	want.Buckets[slices.Index(api.HistogramBounds[:], ms)] = 199
	want.Buckets[slices.Index(api.HistogramBounds[:], 100*ms)] = 2
	if s.total != want {
		t.Errorf("got %+v, want %+v", s.total, want)
	}
}

func TestFill(t *testing.T) {
	var r Recorder
	r.Fsync(epoch, epoch.Add(2*ms))
	r.RoundTrip("n2", epoch, epoch.Add(ms))
	r.Ack("n4", 7, epoch, epoch.Add(70*ms)) // after the commit
	r.Ack("n3", 6, epoch, epoch.Add(30*ms)) // an earlier entry
	r.Ack("n2", 7, epoch, epoch.Add(60*ms))
	got := api.Trace{Index: 7, Proposed: epoch, Committed: epoch.Add(61 * ms)}
	r.Fill(&got)
	want := []api.FollowerAck{{ID: "n2", Took: 60 * ms, RoundTrip: ms}, {ID: "n3", Took: -1}, {ID: "n4", Took: -1}}
	if got.Disk != 2*ms || !slices.Equal(got.Followers, want) {
		t.Errorf("got %+v, want a 2ms write and %+v", got, want)
	}
}

func TestPeersAreBounded(t *testing.T) {
	var r Recorder
	for i := range 2 * maxPeers {
		now := epoch.Add(time.Duration(i))
		r.RoundTrip("steady", epoch, now)
		r.RoundTrip(strconv.Itoa(i), epoch, now)
	}
	if got := len(r.Timings(epoch).Peers); got != maxPeers {
		t.Errorf("got %d peers, want %d", got, maxPeers)
	}
	r.Retain(func(id string) bool { return id == "steady" })
	if got := r.Timings(epoch).Peers; len(got) != 1 || got[0].RoundTrip.Count != 2*maxPeers {
		t.Errorf("got %+v, want all samples of one peer", got)
	}
}

func TestRecordingDoesNotAllocate(t *testing.T) {
	var r Recorder
	now := epoch
	if got := testing.AllocsPerRun(100, func() {
		now = now.Add(time.Second)
		r.Fsync(epoch, now)
		r.Apply(epoch, now)
		r.Ack("n2", 1, epoch, now)
		r.RoundTrip("n2", epoch, now)
	}); got != 0 {
		t.Errorf("got %v allocations, want 0", got)
	}
}
