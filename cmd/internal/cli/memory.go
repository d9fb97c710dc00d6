package cli

import (
	"context"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/raftkv/raftkv/cluster/sys/throttle"
	"github.com/raftkv/raftkv/cluster/sys/ticker"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/memory"
	"github.com/raftkv/raftkv/server/memory/gctune"
	"github.com/raftkv/raftkv/server/memory/headroom"
)

// replicaLagDivisor caps the changes kept for a slow Redis replica at a fraction of the limit.
const replicaLagDivisor = 16

// newMemoryBudget returns the process's memory budget, or nil if the limit is unknown. The budget
// must not run before newServers has returned.
func (p *process) newMemoryBudget() *memory.HeapWatcher {
	limit := p.limiter.Limit()
	if limit.Total == 0 {
		return nil // the limiter has logged the error
	}
	return memory.New(memory.Config{
		Limit: limit.Total, Usable: limit.Usable, Log: p.log, Data: p.machine.Bytes, Tier: p.tierSizes, Peers: p.node.MemoryLimits,
		Measure: func() memory.Heap { return memory.Heap(gctune.Measure()) }, Collect: gctune.Collect,
		Sample: p.sampleMemory, Holders: p.memoryHolders, Evicts: func() bool { return p.server.Evictor().EvictsAny() },
		Snapshotting:     p.snapshotting,
		ReleasedRequests: func() int64 { return p.server.ReleasedRequests() + p.http.ReleasedBodies() },
		OnStatus: func(s memory.Status) {
			p.node.ReportMemory(s.Own)
			p.server.LimitRequests(s.Requests)
			p.http.LimitBodies(s.Requests)
			throttle.Hurry(s.Hurry || p.tiering.Hurries())
			if spiller := p.machine.Spiller(); spiller != nil {
				spiller.SetShort(s.Own.Room < s.Limit/100*spillMarginPercent)
				if tier := s.Own.Tier; tier != nil {
					spiller.SetCapacity(s.Own.MaxData - tier.Cold)
				}
			}
		},
		AbandonTransfers: func() {
			throttle.AbandonOptional()
			p.server.Exports().AbandonFiles()
		},
		AbandonSnapshots: throttle.AbandonAll,
		ShedClients:      p.shedClients,
	})
}

// snapshotting reports whether any snapshot of the Machine is open, or the buffers for writing one
// may still be in use.
func (p *process) snapshotting() bool {
	return p.machine.OpenSnapshots() > 0 || p.node.WritingSnapshot() || len(p.backups.source.Slots()) > 0
}

func (p *process) sampleMemory() memory.Sample {
	scripts := p.machine.Scripts()
	data, footprint := p.machine.Footprint()
	return memory.Sample{
		Data: data, Footprint: footprint.Bytes, Objects: footprint.Objects, Scripts: scripts.Memory,
		Keys: int64(eviction.CountKeys(p.machine)),
	}
}

func (p *process) memoryHolders() memory.Holders {
	backlog := p.machine.Backlog().Stats()
	search, pending := p.server.SearchMemory()
	return memory.Holders{
		Clients: p.server.ClientMemory(), Backlog: backlog.Bytes, BacklogSize: backlog.Size, AccessStats: p.server.Evictor().StatsMemory(),
		AccessStatsPerKey: p.server.Evictor().StatsMemoryPerKey(), Search: search, SearchPending: pending,
		ColdCache: p.machine.TieringStats().ReservedCache, SpillBlocked: p.tiering != nil && p.machine.Spiller().Blocked(),
		Definitions: p.machine.Definitions(),
	}
}

// watchMemory runs the memory budget, and adapts it to changes of the limit, until ctx is done.
func (p *process) watchMemory(ctx context.Context) {
	if p.memory == nil {
		return
	}
	p.server.BufferBudget().SetProcess(p.heap)
	p.memory.Check(time.Now()) // before the first client
	p.adaptToLimit(p.memory.Status().Limit, int64(p.cfg.MaxMemory))
	go p.memory.Run(ctx, ticker.Next, gctune.Cycles(ctx))
	go p.limiter.Watch(ctx, ticker.Next, func(limit gctune.Limit) {
		p.memory.SetLimit(limit.Total, limit.Usable)
		p.heap.SetUsable(limit.Usable)
		p.adaptToLimit(limit.Total, p.settings.MaxMemory.Load())
	})
}

// adaptToLimit bounds routed batches and the lag of Redis replicas, and warns if maxmemory is too high for the limit.
func (p *process) adaptToLimit(limit, maxMemory int64) {
	p.server.BufferBudget().SetNodeMemory(limit)
	p.server.Exports().LimitLag(limit / replicaLagDivisor)
	if safe := memory.SafeMaxMemory(limit); maxMemory > safe+limit/100 && p.cold == nil {
		p.log.Warn("--maxmemory leaves too little of the memory limit; keys may be evicted, or writes rejected with OOM, before it is reached",
			"maxmemory", humanize.IBytes(uint64(maxMemory)), "limit", humanize.IBytes(uint64(limit)), "recommended", humanize.IBytes(uint64(safe)))
	}
}

// limitWorkingMemory makes large reads and replies respect the memory limit, if it is known.
func (p *process) limitWorkingMemory(limiter *gctune.SoftLimiter) {
	p.limiter = limiter
	used := func() int64 {
		heap := gctune.Measure()
		return heap.Objects + heap.Runtime
	}
	if usable := limiter.Limit().Usable; usable != 0 {
		p.heap = headroom.New(headroom.Process{
			Usable: usable, Used: used, Resident: gctune.Resident, Collect: gctune.Collect, Release: gctune.Release,
		})
		p.machine.SetHeap(p.heap)
	}
}

// shedClients frees the memory that the node holds for clients. It drops the replication backlog only if the process is
// about to be killed, because a consumer can then no longer resume, and must start over.
func (p *process) shedClients(keep int64) {
	p.server.ShedClients(keep)
	if p.heap.Overloaded() {
		p.machine.Backlog().Shed()
	}
}
