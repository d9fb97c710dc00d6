package server

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
)

// heldBarrier holds the first follower barrier between two receives from step.
type heldBarrier struct {
	*fake
	used atomic.Bool
	step chan struct{}
}

func (b *heldBarrier) FollowerBarrier(ctx context.Context) (int64, error) {
	if !b.used.Swap(true) {
		b.step <- struct{}{}
		b.step <- struct{}{}
	}
	return b.fake.FollowerBarrier(ctx)
}

// A lagging node may learn of a revocation only from the barrier of the command that it forbids.
func TestPermissionsAreCheckedAfterTheBarrier(t *testing.T) {
	for _, line := range []string{"CLUSTER GETKEYSINSLOT 0 1", "CLUSTER COUNTKEYSINSLOT 0", "FT.CURSOR READ idx 1"} {
		t.Run(line, func(t *testing.T) {
			s := newTestServer(t)
			admin, app := s.dial(), s.dial()
			admin.roundTrip("ACL SETUSER app on nopass +@all ~*\r\n", "+OK\r\n")
			app.roundTrip("AUTH app x\r\n", "+OK\r\n")
			barrier := &heldBarrier{fake: s.fake, step: make(chan struct{})}
			s.setReplicator(barrier)
			app.send(line + "\r\n")
			<-barrier.step
			admin.roundTrip("ACL SETUSER app -@all\r\n", "+OK\r\n")
			<-barrier.step
			app.expect("-NOPERM")
		})
	}
}

// heldReadBarrier is like heldBarrier, for the leader's barrier.
type heldReadBarrier heldBarrier

func (b *heldReadBarrier) ReadBarrier(ctx context.Context) (int64, error) {
	if !b.used.Swap(true) {
		b.step <- struct{}{}
		b.step <- struct{}{}
	}
	return b.fake.ReadBarrier(ctx)
}

// A command may be authorized, and then wait for the barrier of the commands before it.
func TestPermissionsAreCheckedAfterAnEarlierBatch(t *testing.T) {
	for name, tt := range map[string]struct{ reads, revoked string }{
		"many reads":       {strings.Repeat("EXISTS k\r\n", 256), "LPOP l\r\n"},
		"blocking command": {"EXISTS k\r\n", "BLPOP l 0\r\n"},
		"session command":  {"EXISTS k\r\n", "MONITOR\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t)
			admin, app := s.dial(), s.dial()
			admin.roundTrip(inline("RPUSH l a", "ACL SETUSER app on nopass +@all ~*"), ":1\r\n+OK\r\n")
			app.roundTrip("AUTH app x\r\n", "+OK\r\n")
			barrier := &heldReadBarrier{fake: s.fake, step: make(chan struct{})}
			s.setReplicator(barrier)
			app.send(tt.reads + tt.revoked)
			<-barrier.step
			admin.roundTrip("ACL SETUSER app -@write -monitor\r\n", "+OK\r\n")
			<-barrier.step
			app.expect(strings.Repeat(":0\r\n", strings.Count(tt.reads, "\n")) + "-NOPERM")
			admin.roundTrip("LLEN l\r\n", ":1\r\n")
		})
	}
}
