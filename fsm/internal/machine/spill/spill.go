// Package spill keeps the data in a node's memory within a budget, by making the values that were written longest ago
// cold. It lends a part of that budget to the cache of cold values when reads need the memory more than writes do. It
// also reclaims the disk space of cold values that were overwritten or deleted. It changes nothing that a command or a
// snapshot can observe.
package spill

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/fsm/internal/base/cold"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/search/schema"
)

const (
	// A step is 1/stepDivisor of the budget. A pass starts above the budget, and ends two steps below it, because each
	// pass visits all keys. Two steps above the budget, Apply waits.
	stepDivisor = 6
	minStep     = 64 << 10
	// interval is how often Run checks for work, and retryDelay how long it waits after a failed write.
	interval   = 100 * time.Millisecond
	retryDelay = time.Second
)

// Keys gives access to the current Space.
type Keys struct {
	// Read and Write call f under the read lock and the write lock.
	Read, Write func(f func(*keyspace.Space))
	// Allowed reports whether values may go cold. short is the argument of SetShort.
	Allowed func(short bool) bool
}

// A Spiller works for one Machine. It is safe for concurrent use.
type Spiller struct {
	keys    Keys
	tiering *keyspace.Tiering
	wake    chan struct{} // capacity 1

	// These are set by Publish.
	tier                             atomic.Pointer[cold.Store]
	hot, coldBytes, coldKeys, thawed atomic.Int64
	// floor is the hot data that the last pass to try all values could not free, and so what cannot go cold. It is 0 otherwise.
	floor atomic.Int64
	// indexedFloor is like floor, for a pass that has left the documents of search indexes in memory.
	indexedFloor atomic.Int64
	capacity     atomic.Int64    // see SetCapacity
	catalog      *schema.Catalog // as of the last Publish; only the writer uses it

	failure atomic.Pointer[failure] // of the last write, or nil
	held    atomic.Int64            // see Stats.Held
	short   atomic.Bool             // see SetShort

	mu   sync.Mutex      // serializes the steps, and guards the fields below
	pass *keyspace.Spill // nil between passes
	loan int64           // see cold.Store.Loan
	all  bool            // the pass takes every value and page that can go cold
	// unfreed is the hot data at the start of the pass, less what the pass has freed. Later writes do not count, or
	// floor would rise with every pass.
	unfreed int64
	// fellShort is set if the last pass did not free enough, so that the next also takes the ends of busy values.
	fellShort bool
}

type failure struct {
	err error
	at  time.Time
}

// New returns a Spiller that works only in Run and KeepUp.
func New(keys Keys, t *keyspace.Tiering) *Spiller {
	return &Spiller{keys: keys, tiering: t, wake: make(chan struct{}, 1)}
}

// Publish records the sizes of s. Only its writer may call it.
func (sp *Spiller) Publish(s *keyspace.Space) {
	stats := s.ColdStats()
	hot := s.Bytes() - stats.Bytes
	if sp.tier.Store(s.Tier()); s.Tier() != nil {
		s.Tier().EndEntry()
		sp.limitCache(s.Tier(), hot)
	}
	_, thawed := s.Thawed()
	sp.thawed.Store(thawed)
	sp.hot.Store(hot)
	sp.coldBytes.Store(stats.Bytes)
	sp.coldKeys.Store(stats.Keys)
	if catalog := s.Catalog(); catalog != sp.catalog {
		if !catalog.SameIndexes(sp.catalog) {
			sp.indexedFloor.Store(0)
		}
		sp.catalog = catalog
	}
	for _, floor := range [...]*atomic.Int64{&sp.floor, &sp.indexedFloor} {
		if hot < floor.Load() {
			floor.Store(hot)
		}
	}
}

// limitCache gives the cache the part of the budget that the hot data does not use.
func (sp *Spiller) limitCache(tier *cold.Store, hot int64) {
	if sp.short.Load() {
		tier.SetUnused(0)
	} else {
		tier.SetUnused(sp.fullBudget() - hot)
	}
}

// Stats describes a node's cold values.
type Stats struct {
	Enabled   bool
	Keys      int64 // that have a cold value or cold pages
	Bytes     int64 // the part of the keyspace's size that is not in memory
	Pinned    int64 // bytes that cannot go cold, if they exceed the budget; otherwise 0
	FileBytes int64
	Held      int64 // the part of FileBytes that only open snapshots and reads still use
	// ReservedCache is the part of CacheBytes that hot data cannot take back.
	CacheBytes, ReservedCache int64
	// Hits and Misses count the uses of cold values that were in the cache, and the reads from disk.
	Hits, Misses int64
	// Err is why values cannot go cold at present, or nil.
	Err error
}

// Stats returns the current figures without waiting.
func (sp *Spiller) Stats() Stats {
	s := Stats{Enabled: true, Keys: sp.coldKeys.Load(), Bytes: sp.coldBytes.Load(), Held: sp.held.Load()}
	if floor := sp.floor.Load(); floor > sp.fullBudget() {
		s.Pinned = floor
	}
	if tier := sp.tier.Load(); tier != nil {
		s.CacheBytes, s.ReservedCache = tier.CacheBytes()
		s.FileBytes = tier.Size()
	}
	if f := sp.failure.Load(); f != nil {
		s.Err = f.err
	}
	s.Hits, s.Misses = sp.tiering.CacheStats()
	return s
}

// ColdKeys returns Stats().Keys.
func (sp *Spiller) ColdKeys() int64 { return sp.coldKeys.Load() }

// ColdBytes returns Stats().Bytes.
func (sp *Spiller) ColdBytes() int64 { return sp.coldBytes.Load() }

// SetShort halves the budget while the node is short of memory. The budget counts neither unused capacity nor
// fragmentation, so a node can be full below it, and would then reject the very writes that start the next pass.
func (sp *Spiller) SetShort(short bool) { sp.short.Store(short) }

func (sp *Spiller) budget() int64 {
	if sp.short.Load() {
		return sp.fullBudget() / 2
	}
	return sp.fullBudget()
}

// fullBudget returns the configured budget, capped at two thirds of the capacity. Apply waits for the spilling only
// once the hot data is well over the budget. Without the cap, the node could be full before that, and writers would get
// OOM instead of being slowed.
func (sp *Spiller) fullBudget() int64 {
	if capacity := sp.capacity.Load(); capacity > 0 {
		return min(sp.tiering.Budget, capacity/3*2)
	}
	return sp.tiering.Budget
}

// SetCapacity sets the size of the hot data at which the node is full. A search query reads many documents, so indexed
// documents stay in memory beyond the budget, until the node is nearly full. Before the first call of SetCapacity, they
// go cold like other values.
func (sp *Spiller) SetCapacity(bytes int64) { sp.capacity.Store(bytes) }

// indexedBudget returns the hot data above which indexed documents go cold.
func (sp *Spiller) indexedBudget() int64 {
	const marginDivisor = 16 // for clients and the entries in flight
	capacity := sp.capacity.Load()
	if sp.short.Load() {
		capacity /= 2
	}
	return capacity - capacity/marginDivisor
}

// target returns the size to which passes reduce the hot data: the budget less the part that is lent to the cache.
// Writers are slowed only above the budget itself, so the loan never delays them. The caller holds mu.
func (sp *Spiller) target() int64 {
	full := sp.fullBudget()
	return min(sp.budget(), max(full-sp.loan, full/2))
}

// excess returns by how much the hot data exceeds the size at which a pass starts, and the size of a step.
func (sp *Spiller) excess(budget int64) (excess, step int64) {
	return sp.excessAt(sp.hot.Load(), budget)
}

func (sp *Spiller) excessAt(hot, budget int64) (excess, step int64) {
	step = max(budget/stepDivisor, min(budget, minStep))
	indexed := sp.indexedFloor.Load() + step
	if limit := sp.indexedBudget(); hot > limit {
		// The node is nearly full and cannot let the spilling fall behind. Lower the threshold by the two steps that
		// KeepUp tolerates, so that Apply waits at once.
		indexed = min(indexed, limit-2*step)
	}
	return hot - max(budget, sp.floor.Load()+step, indexed), step
}

// KeepUp is called before each log entry. If writes are far ahead of the spilling, it does the work itself, so a slow disk
// slows the writers. If the disk fails it returns, and the memory limit then stops the growth.
func (sp *Spiller) KeepUp() {
	if excess, _ := sp.excess(sp.budget()); excess > 0 {
		select {
		case sp.wake <- struct{}{}:
		default:
		}
		sp.catchUp(2)
	}
}

// Throttle is called before proposing a write that brings values back into memory. It is like KeepUp, but waits at a
// smaller excess. A slow disk thus delays such writes before it delays Apply, and with it all other writes.
func (sp *Spiller) Throttle() { sp.catchUp(1) }

// catchUp spills until the hot data exceeds the budget by at most the given number of steps.
func (sp *Spiller) catchUp(steps int64) {
	behind := func() bool {
		excess, step := sp.excess(sp.budget())
		return excess > max(steps*step, minStep)
	}
	for behind() && sp.stepIf(behind) {
	}
}

// Run works until ctx is done.
func (sp *Spiller) Run(ctx context.Context) {
	var reclaimer sync.WaitGroup
	defer reclaimer.Wait()
	reclaimer.Go(func() { sp.reclaimUntil(ctx) })
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		for ctx.Err() == nil && sp.Step() {
		}
		select {
		case <-tick.C:
		case <-sp.wake:
		case <-ctx.Done():
			return
		}
	}
}

// Step does about a megabyte of work, and reports whether there was any.
func (sp *Spiller) Step() bool { return sp.stepIf(func() bool { return true }) }

// stepIf is like Step, but does nothing if needed reports false once mu is held. Another goroutine may have done the
// work in the meantime.
func (sp *Spiller) stepIf(needed func() bool) bool {
	sp.mu.Lock()
	defer sp.mu.Unlock()
	if f := sp.failure.Load(); f != nil && time.Since(f.at) < retryDelay || !needed() {
		return false
	}
	if sp.pass == nil {
		if wrote, err := sp.betweenPasses(); err != nil {
			return sp.abandon(err)
		} else if wrote {
			sp.failure.Store(nil)
			return true
		}
		sp.removeUnusedFiles()
		if sp.pass = sp.plan(); sp.pass == nil {
			return false
		}
	}
	if sp.room() <= 0 { // the rest of the disk is for the log and the next snapshot
		sp.pass = nil
		return false
	}
	var more bool
	sp.keys.Read(func(s *keyspace.Space) { more = sp.pass.Collect(s) })
	if err := sp.pass.Store(); err != nil {
		return sp.abandon(err)
	}
	swaps := sp.pass.Pending()
	if swaps {
		sp.keys.Write(func(s *keyspace.Space) {
			before := sp.hot.Load()
			sp.pass.Swap(s)
			sp.Publish(s)
			sp.unfreed -= before - sp.hot.Load()
		})
	}
	morePages, err := sp.pass.Finish()
	if err != nil {
		return sp.abandon(err)
	}
	if swaps || morePages {
		sp.failure.Store(nil)
	}
	if !more && !morePages {
		sp.endPass()
	}
	return true
}

// betweenPasses sizes the cache, and writes the pages that snapshot loads and log entries have left unwritten. It
// reports whether it wrote derived pages (see cold.Page.Derive), which is enough work for one step.
func (sp *Spiller) betweenPasses() (wrote bool, err error) {
	tier := sp.tier.Load()
	if tier == nil {
		return false, nil
	}
	sp.limitCache(tier, sp.hot.Load())
	if sp.loan = tier.Loan(sp.thawed.Load()); sp.Blocked() {
		sp.loan = 0
	}
	if err := tier.WritePages(); err != nil {
		return false, err
	}
	// Derived pages can wait if the disk is full, or if a pass is due, because writers may be waiting for that pass.
	if excess, _ := sp.excess(sp.budget()); excess > 0 && sp.keys.Allowed(sp.short.Load()) || sp.room() <= 0 {
		return false, nil
	}
	return tier.WriteDerived()
}

// abandon ends the pass after a failed write, and returns the result of Step.
func (sp *Spiller) abandon(err error) bool {
	sp.failure.Store(&failure{err, time.Now()})
	sp.pass = nil
	return false
}

func (sp *Spiller) endPass() {
	if excess, step := sp.excess(sp.target()); sp.pass.Pages {
		sp.fellShort = excess > -step/2
	}
	floor := &sp.floor
	if sp.pass.Keep != nil {
		floor = &sp.indexedFloor
	}
	if sp.pass = nil; sp.all {
		floor.Store(min(sp.unfreed, sp.hot.Load()))
	}
}

// plan returns the next pass, or nil if none is needed.
func (sp *Spiller) plan() (pass *keyspace.Spill) {
	excess, step := sp.excess(sp.target())
	spills := excess > 0 && sp.keys.Allowed(sp.short.Load())
	if sp.all = false; !spills && sp.coldKeys.Load() == 0 {
		return nil
	}
	sp.keys.Read(func(s *keyspace.Space) {
		p := &keyspace.Spill{Evacuate: sparsest(s.Tier().Sealed(), s.LiveColdBytes(), sp.diskSpace(), spills)}
		if spills {
			hot, target := sp.hot.Load(), sp.target()
			if len(s.Catalog().List()) > 0 {
				if hot <= sp.indexedBudget() {
					p.Keep = indexedBy(s.Catalog())
				} else {
					target = max(target, sp.indexedBudget())
				}
			}
			sp.unfreed, p.MaxVersion = hot, s.OldestVersions(hot-target+2*step, p.Keep)
			if p.Pages = true; sp.fellShort {
				p.IdleVersion = s.Counter()
			} else if p.MaxVersion < s.Counter() {
				p.IdleVersion = p.MaxVersion
			}
			sp.all = p.MaxVersion == s.Counter() && sp.fellShort
		}
		if spills || len(p.Evacuate) > 0 {
			pass = p
		}
	})
	return pass
}
