package cluster

import (
	"io"
	"reflect"
	"testing"
	"testing/synctest"
	"time"
)

func TestPickSuccessor(t *testing.T) {
	right, short, wrong := progress{Last: 5}, progress{Last: 9, Short: true}, progress{Last: 9, Diverged: true}
	tests := []struct {
		name   string
		voters map[string]progress
		want   string
	}{
		{"nobody", nil, ""},
		{"only a diverged one", map[string]progress{"n1": wrong}, ""},
		{"space before length", map[string]progress{"n1": short, "n2": right, "n3": wrong}, "n2"},
		{"length", map[string]progress{"n1": right, "n2": {Last: 6}}, "n2"},
		{"none with space", map[string]progress{"n1": short, "n2": {Last: 8, Short: true}}, "n1"},
	}
	for _, tt := range tests {
		for range 20 { // the order of a map is random
			if got, p := pickSuccessor(tt.voters); got != tt.want || !reflect.DeepEqual(p, tt.voters[tt.want]) {
				t.Fatalf("%s: %q, %+v; want %q", tt.name, got, p, tt.want)
			}
		}
	}
}

func TestLiveness(t *testing.T) { synctest.Test(t, testLiveness) }

func testLiveness(t *testing.T) {
	var l liveness
	want := func(when string, want bool) {
		t.Helper()
		if got := l.alive("n2"); got != want {
			t.Errorf("%s: alive %v, want %v", when, got, want)
		}
	}
	want("never asked", false)
	l.recordFailure("n2", io.EOF, true)
	want("gone from the beginning", false)
	l.recordResponse("n2", progress{})
	want("answered", true)
	l.mu.Lock()
	l.contacts["n2"] = contact{at: time.Now().Add(-livenessTTL), serves: true}
	l.mu.Unlock()
	want("silent for long", false)
	l.recordResponse("n2", progress{Diverged: true})
	want("diverged", false)
	if _, there := l.lastContact("n2"); !there {
		t.Error("one that has diverged answers all the same")
	}
	l.recordResponse("n2", progress{})
	l.recordFailure("n2", io.EOF, true)
	want("refused", false)
}

func TestNetworkMismatchIsReportedOnce(t *testing.T) {
	var seen liveness
	for step, tt := range []struct {
		its  Network
		want bool
	}{{LAN, false}, {WAN, true}, {WAN, false}, {LAN, false}, {WAN, true}, {"", false}} {
		if got := seen.newMismatch("n2", tt.its, LAN); got != tt.want {
			t.Errorf("step %d, %q: %v, want %v", step, tt.its, got, tt.want)
		}
	}
}
