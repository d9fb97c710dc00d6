package cluster

import (
	"io"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
)

func TestLiveness(t *testing.T) { simulate(t, testLiveness) }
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

// Members that run with different timeouts log that once each. They still form a cluster:
// that happens while all are restarted one by one with another --network.
func TestOtherNetworkIsWarnedOf(t *testing.T) { simulate(t, testOtherNetworkIsWarnedOf) }
func testOtherNetworkIsWarnedOf(t *testing.T) {
	const warning = "a member runs with another --network"
	a, b := newNode(t, "n1"), newNode(t, "n2")
	b.network = WAN
	logs := map[*testNode]*logText{a: {}, b: {}}
	for tn, log := range logs {
		tn.logs = log
		tn.run(t, tn.dir[len(tn.dir)-2:])
	}
	if err := a.Join(background(t), api.JoinRequest{ID: "n2", Raft: b.addr}); err != nil {
		t.Fatal(err)
	}
	for _, log := range logs {
		eventually(t, "a warning", func() bool { return log.count(warning) > 0 })
	}
	var seen liveness
	for step, tt := range []struct {
		its  Network
		want bool
	}{{LAN, false}, {WAN, true}, {WAN, false}, {LAN, false}, {WAN, true}, {"", false}} {
		if got := seen.newMismatch("n2", tt.its, LAN); got != tt.want {
			t.Errorf("step %d, %q: %v, want %v", step, tt.its, got, tt.want)
		}
	}
	a.peers.pollAll()
	b.peers.pollAll()
	for tn, log := range logs {
		if n := log.count(warning); n != 1 {
			t.Errorf("%s warned %d times, want once", tn.cfg.NodeID, n)
		}
	}
}

func TestUnknownNetworkIsRefused(t *testing.T) {
	if n, err := Open(Config{NodeID: "n1", DataDir: t.TempDir(), Network: "moon"}, fsm.New()); err == nil {
		n.Stop(background(t))
		t.Error("there are timeouts for the moon")
	}
}
