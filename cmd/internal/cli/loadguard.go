package cli

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/memory"
	"github.com/raftkv/raftkv/server/memory/gctune"
)

// loadGuard implements fsm.LoadGuard. It explains to the operator how much memory is missing.
type loadGuard struct {
	memory.LoadGuard
	p *process
}

// guardLoading makes the node exit with an explanation if the data does not fit into memory, before the kernel kills
// it. It must be called before the node starts.
func (p *process) guardLoading() {
	if p.limiter.Enforced().Total == 0 {
		return
	}
	p.machine.SetLoadGuard(&loadGuard{p: p, LoadGuard: memory.LoadGuard{
		Limit: func() (total, usable int64) {
			limit := p.limiter.Enforced()
			return limit.Total, limit.Usable
		},
		Measure: func() memory.Heap { return memory.Heap(gctune.Measure()) }, Resident: gctune.Resident, Release: gctune.Release,
		Backlog: func() (used, size int64) {
			stats := p.machine.Backlog().Stats()
			return stats.Bytes, stats.Size
		},
		Transient: func(n int64) bool {
			// During a load, the node may still be saving the search graphs of the state that is being replaced.
			savingGraphs := p.node.Loading() && len(p.machine.Catalog().List()) > 0
			return savingGraphs || p.snapshotting() || p.server.ClientMemory() >= n
		},
	}})
}

// Shortage implements fsm.LoadGuard. Keys are stored in hash order, so the rest of a snapshot is usually like its start.
func (g *loadGuard) Shortage(n int64, fraction float64, remaining int64) error {
	used := g.Resident() + n
	// One large allocation dominates, so extrapolating from the loaded fraction would mislead.
	if n > used/2 {
		return g.explain(used + remaining)
	}
	return g.explain(int64(float64(used) / fraction))
}

// Exit implements fsm.LoadGuard.
func (g *loadGuard) Exit(n, footprint int64) {
	expected, _ := g.p.node.ExpectedFootprint()
	used, missing := g.Resident()+n, max(expected-footprint-n, 0)
	hotShare := min(float64(used)/float64(footprint+n), 1)
	g.p.node.AbandonEntry()
	g.p.fatal("exiting", g.explain(used+int64(float64(missing)*hotShare)))
}

// explain returns the error that tells the operator how much memory the node needs. used is the estimated memory in use
// after loading, without the search indexes.
func (g *loadGuard) explain(used int64) error {
	advice := "raise the limit, because keys and values that cannot go cold stay in memory, and check that the disk has space"
	size, search := g.p.node.ExpectedFootprint()
	if g.p.cold == nil {
		used, advice = max(used, size+size/8), "raise the limit, or start the node with --data-tiering yes"
	}
	filled, backlog := g.Backlog()
	// Replaying the rest of the log fills the replication backlog, which takes at most a quarter of the memory.
	used += min(max(backlog-filled, 0), used/3)
	limit, _ := g.Limit()
	return fmt.Errorf("%w: it needs about %d MiB, and the limit is %d MiB; %s", fsm.ErrNoMemory, gctune.CgroupFor(memory.UsableFor(used+search))>>20, limit>>20, advice)
}
