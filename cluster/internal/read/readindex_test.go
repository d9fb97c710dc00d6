package read

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
)

func TestRoundWaitsWhileTheFollowerApplies(t *testing.T) {
	const leaderWait = 3 * time.Second
	for _, tt := range []struct {
		name           string
		index, stopsAt uint64 // the node applies one entry every 700 ms
		want           bool
		took           time.Duration
	}{
		{"behind a burst", 10, 100, true, 7 * time.Second},
		{"not applying", 10, 0, false, leaderWait},
		{"stops applying", 10, 2, false, 2 * leaderWait},
		{"far behind", 100, 100, false, maxLagPeriods * leaderWait},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &Reader{State: new(replica.State), Tasks: task.NewGroup(nil), LeaderWait: leaderWait}
			defer r.Tasks.Cancel()
			go func() {
				for applied := &r.State.Applied; applied.Index.Load() < tt.stopsAt && sleep.For(r.Tasks.Ctx, 700*time.Millisecond); {
					applied.Index.Add(1)
					applied.Broadcast()
				}
			}()
			ctx, cancel := context.WithTimeout(t.Context(), leaderWait)
			defer cancel()
			start := time.Now()
			if got, took := r.awaitWhileApplying(ctx, tt.index), time.Since(start); got != tt.want || took != tt.took {
				t.Errorf("%s: got %v after %v, want %v after %v", tt.name, got, took, tt.want, tt.took)
			}
		})
	}
}
