package slowlog

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

const ms = time.Millisecond

var epoch = time.Unix(1e9, 0)

func TestWriteStages(t *testing.T) {
	trace := func(disk time.Duration, acks ...time.Duration) api.Trace {
		tr := api.Trace{Proposed: epoch.Add(5 * ms), Committed: epoch.Add(65 * ms), Applied: epoch.Add(68 * ms), Disk: disk}
		for _, took := range acks {
			tr.Followers = append(tr.Followers, api.FollowerAck{Took: took})
		}
		return tr
	}
	for _, tt := range []struct {
		name  string
		trace api.Trace
		total time.Duration
		want  Stages
	}{
		{"slow followers", trace(ms, 60*ms, -1), 70 * ms, Stages{Queue: 5 * ms, Disk: ms, Replication: 59 * ms, Apply: 3 * ms, Reply: 2 * ms}},
		{"slow leader", trace(60*ms, ms, ms), 70 * ms, Stages{Queue: 5 * ms, Disk: 60 * ms, Apply: 3 * ms, Reply: 2 * ms}},
		{"starved single node", trace(ms), 70 * ms, Stages{Queue: 64 * ms, Disk: ms, Apply: 3 * ms, Reply: 2 * ms}},
		{"forwarded", api.Trace{Committed: epoch.Add(65 * ms), Applied: epoch.Add(68 * ms)}, 70 * ms, Stages{Forward: 65 * ms, Apply: 3 * ms, Reply: 2 * ms}},
		{"clocks disagree", trace(ms, 60*ms), 10 * ms, Stages{Disk: ms, Replication: 9 * ms}},
	} {
		if got := WriteStages(epoch, tt.total, &tt.trace); got != tt.want {
			t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
		}
	}
}

func TestRequestsKeepTheSlowestOfEachWindow(t *testing.T) {
	var r Requests
	add := func(at time.Time, took time.Duration) {
		if r.Admits(at, took) {
			r.Add(Request{At: at, Took: took}, bytes.Fields([]byte("AUTH secret")))
		}
	}
	const windows = maxWindows + 2
	for w := range windows { // later windows are faster
		for i := range 100 {
			add(epoch.Add(time.Duration(w)*time.Hour), time.Duration(windows-w)*time.Second+time.Duration(i*37%100))
		}
	}
	got := r.Slowest()
	if len(got) != maxWindows*perWindow || got[0].Took != maxWindows*time.Second+99 || got[len(got)-1].Took != time.Second+100-perWindow {
		t.Fatalf("got %d requests from %v to %v", len(got), got[0].Took, got[len(got)-1].Took)
	}
	if want := []string{"AUTH", "(redacted)"}; !slices.Equal(got[0].Args, want) {
		t.Errorf("got %q, want %q", got[0].Args, want)
	}
	if r.Admits(epoch.Add((windows-1)*time.Hour), ms) || !r.Admits(epoch, ms) {
		t.Error("a full window must reject a fast request, unless the clock was set back")
	}
	r.Reset()
	if add(epoch.Add((windows-1)*time.Hour), ms); len(r.Slowest()) != 1 {
		t.Errorf("got %d requests after Reset and Add, want 1", len(r.Slowest()))
	}
}

func TestExplain(t *testing.T) {
	write := func(followers ...api.FollowerAck) Request {
		return Request{At: epoch, Took: 61 * ms, Args: []string{"SET"}, Stages: Stages{Disk: ms, Replication: 60 * ms}, Followers: followers}
	}
	slowDisk, late := api.FollowerAck{ID: "n2", Took: 61 * ms, RoundTrip: ms}, api.FollowerAck{ID: "n3", Took: -1, RoundTrip: ms}
	n3 := func(age time.Duration) []api.PeerTimings {
		return []api.PeerTimings{{ID: "n3", Ack: api.Timing{Recent: api.Recent{Count: 1, P99: 70 * ms, Age: age}}}}
	}
	for _, tt := range []struct {
		name    string
		request Request
		peers   []api.PeerTimings
		want    []string
		not     string
	}{
		{"two slow disks", write(slowDisk, late), n3(time.Minute), []string{"disk of n2 is slow", "disk of n3 is slow: it acknowledges after 70ms"}, "SET"},
		{"one is down", write(slowDisk, late), n3(time.Hour), []string{"disk of n2", "n3 acknowledged nothing"}, "disk of n3"},
		{"one is fast", write(slowDisk, api.FollowerAck{ID: "n4", Took: ms}), nil, []string{"disk of n2"}, "n4"},
		{"network", write(api.FollowerAck{ID: "n2", Took: 61 * ms, RoundTrip: 59 * ms}), nil, []string{"network to n2"}, "disk"},
		{"no round trip", write(api.FollowerAck{ID: "n2", Took: 61 * ms}), nil, []string{"disk or network of n2"}, "round trip"},
		{"command", Request{At: epoch, Args: []string{"KEYS\x1b"}, Stages: Stages{Quorum: ms, Apply: 60 * ms}}, nil, []string{`"KEYS\x1b"`}, "quorum"},
		{"old", Request{At: epoch.Add(-time.Hour), Stages: Stages{Disk: time.Second}}, nil, nil, "disk"},
	} {
		got := ""
		for _, c := range Explain([]Request{tt.request}, tt.peers, epoch.Add(time.Minute)) {
			got += c.Advice
		}
		if strings.Contains(got, tt.not) || slices.ContainsFunc(tt.want, func(s string) bool { return !strings.Contains(got, s) }) {
			t.Errorf("%s: got %q, want %q without %q", tt.name, got, tt.want, tt.not)
		}
	}
}
