package takeover

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/ranking"
	"github.com/raftkv/raftkv/cluster/internal/replica"
)

func TestLinkQuality(t *testing.T) {
	const ms = time.Millisecond
	state := &replica.State{ID: "me"}
	s := &Surveyor{State: state, Timing: replica.Timing{Heartbeat: 300 * ms}, Peers: &peer.Monitor{State: state}}
	// probed returns the report of a voter whose probe took the given time, or failed if that is 0.
	probed := func(took, distance time.Duration) *Report {
		r := &Report{Progress: new(peer.Progress), Distances: map[string]time.Duration{"me": distance, "other": distance}, probed: true}
		if took > 0 {
			r.Probes = map[string]time.Duration{"me": took, "other": took}
		}
		return r
	}
	polled := func(p peer.Progress) *Report { return &Report{Progress: &p} }
	tests := []struct {
		name        string
		mine, other *Report
		limit       time.Duration
		want        ranking.Link
	}{
		{"fast", probed(ms, 0), probed(ms, 0), 300 * ms, ranking.Good},
		{"slow in one direction", probed(ms, 0), probed(200*ms, 0), 300 * ms, ranking.Fair},
		{"fails in one direction", probed(ms, 0), probed(0, 0), 300 * ms, ranking.Bad},
		{"no report", probed(ms, 0), nil, 300 * ms, ranking.Bad},
		{"distant", probed(480*ms, 120*ms), probed(480*ms, 120*ms), 1260 * ms, ranking.Good},
		{"too distant for this survey", probed(0, 120*ms), nil, 300 * ms, ranking.Fair},
		{"distant and cut", probed(0, 120*ms), nil, 1260 * ms, ranking.Bad},
		{"slow in a survey that waits for another voter", probed(480*ms, 0), probed(480*ms, 0), 1260 * ms, ranking.Bad},
		{"an older binary, which is only polled", probed(ms, 0), polled(peer.Progress{}), 300 * ms, ranking.Good},
		{"cannot connect", polled(peer.Progress{}), polled(peer.Progress{Unreachable: map[string]string{"me": "refused"}}), 0, ranking.Bad},
	}
	for _, tt := range tests {
		reports := map[string]Report{"me": *tt.mine}
		if tt.other != nil {
			reports["other"] = *tt.other
		}
		if got := s.link(reports, "me", "other", tt.limit); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

// A follower surveys itself and the leader, which it may have become in the meantime.
func TestCollectAsksEachVoterOnce(t *testing.T) {
	var calls atomic.Int32
	got := collect([]string{"me", "other", "me"}, func(string) (int32, bool) { return calls.Add(1), true })
	if len(got) != 2 || calls.Load() != 2 {
		t.Errorf("got %v after %d calls, want two of each", got, calls.Load())
	}
}
