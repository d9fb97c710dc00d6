package search

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
)

// pauseWorkers stops all background indexing until resume is called.
func (r *rig) pauseWorkers() (resume func()) {
	workers := r.workers
	for range cap(workers) {
		workers <- struct{}{}
	}
	return func() {
		for range cap(workers) {
			<-workers
		}
	}
}

func (r *rig) awaitRebuilt() {
	r.t.Helper()
	r.await("the rebuild", func(Totals) bool { return r.rebuilds.indexed.Load() == r.rebuilds.loads.Load() })
}

func (r *rig) wantRebuilding(when string, want bool) {
	r.t.Helper()
	if got := r.Rebuilding(false); got != want {
		r.t.Errorf("%s: Rebuilding() = %v, want %v", when, got, want)
	}
}

// A laggingCluster fails its read barriers until caughtUp is set.
type laggingCluster struct {
	Cluster
	caughtUp atomic.Bool
}

func (c *laggingCluster) FollowerBarrier(ctx context.Context) (int64, error) {
	if !c.caughtUp.Load() {
		return 0, api.ErrNoLeader
	}
	return c.Cluster.FollowerBarrier(ctx)
}

func TestRebuildingCoversReplayedIndexes(t *testing.T) {
	var cluster laggingCluster
	r := newRig(t, func(c *Config) { cluster.Cluster, c.Cluster = c.Cluster, &cluster })
	r.TrackRebuilds()
	r.wantRebuilding("without indexes", false)
	if !r.Rebuilding(true) {
		t.Error("Rebuilding ignores that the rest of the log may define an index")
	}
	resume := r.pauseWorkers()
	r.fill(0, 100)
	r.line("FT.CREATE i SCHEMA n NUMERIC")
	cluster.caughtUp.Store(true)
	r.wantRebuilding("after the replay", true)
	resume()
	r.awaitRebuilt()
	if got := r.Totals(); got.Documents != 100 || r.Rebuilding(true) {
		t.Errorf("after the rebuild: got %+v and Rebuilding() = %v", got, r.Rebuilding(true))
	}
}

func TestRebuildingCoversOnlyLoads(t *testing.T) {
	r := newRig(t)
	r.TrackRebuilds()
	r.awaitRebuilt()
	r.fill(0, 100)
	resume := r.pauseWorkers()
	r.line("FT.CREATE i SCHEMA n NUMERIC")
	r.await("the build", func(s Totals) bool { return s.Building == 1 })
	r.wantRebuilding("after FT.CREATE", false)

	loaded := r.m.NewEmpty()
	if err := loaded.Restore(bytes.NewReader(r.snapshot())); err != nil {
		t.Fatal(err)
	}
	if err := r.m.Reload(func() (*fsm.Machine, error) { return loaded, nil }); err != nil {
		t.Fatal(err)
	}
	r.wantRebuilding("after a snapshot", true)
	r.current().byName["i"].fail("a test", 0)
	r.awaitRebuilt()
	r.wantRebuilding("with a failed index", false)
	resume()
}
