package peer

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/replica"
)

func TestLivenessCache(t *testing.T) { synctest.Test(t, testLivenessCache) }

func testLivenessCache(t *testing.T) {
	var l Liveness
	want := func(when string, want bool) {
		t.Helper()
		if got := l.Alive("n2"); got != want {
			t.Errorf("%s: alive %v, want %v", when, got, want)
		}
	}
	want("never asked", false)
	l.RecordFailure("n2", io.EOF, true)
	want("gone from the beginning", false)
	l.recordResponse("n2", Progress{})
	want("answered", true)
	l.mu.Lock()
	l.contacts["n2"] = contact{at: time.Now().Add(-livenessTTL), serves: true}
	l.mu.Unlock()
	want("silent for long", false)
	l.recordResponse("n2", Progress{Diverged: true})
	want("diverged", false)
	if _, there := l.LastContact("n2"); !there {
		t.Error("one that has diverged answers all the same")
	}
	l.recordResponse("n2", Progress{})
	l.RecordFailure("n2", io.EOF, true)
	want("refused", false)
}

// Silence counts from the first unanswered poll, however old the last response is.
func TestMayBeAlive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Liveness
		want := func(alive bool, when string) {
			t.Helper()
			if l.MayBeAlive("a") != alive {
				t.Errorf("MayBeAlive = %t %s", !alive, when)
			}
		}
		want(false, "before any response")
		l.recordResponse("a", Progress{Diverged: true})
		time.Sleep(livenessTTL)
		for range livenessTTL / PollTimeout {
			want(true, "during a stall")
			time.Sleep(PollTimeout)
			l.RecordFailure("a", context.DeadlineExceeded, false)
		}
		want(false, "after a long stall")
		l.recordResponse("a", Progress{})
		want(true, "after a response")
		l.RecordFailure("a", io.EOF, true)
		want(false, "after an exit")
	})
}

func TestNetworkMismatchIsReportedOnce(t *testing.T) {
	var seen Liveness
	for step, tt := range []struct {
		its  replica.Network
		want bool
	}{{replica.LAN, false}, {replica.WAN, true}, {replica.WAN, false}, {replica.LAN, false}, {replica.WAN, true}, {"", false}} {
		if got := seen.newMismatch("n2", tt.its, replica.LAN); got != tt.want {
			t.Errorf("step %d, %q: %v, want %v", step, tt.its, got, tt.want)
		}
	}
}
