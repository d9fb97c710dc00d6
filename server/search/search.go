// Package search keeps a node's search indexes current, and answers the FT.* commands that read them.
//
// Index definitions are replicated, but each node derives its own indexes from its keyspace. A query runs on a view of
// the keyspace with which its index agrees exactly, so it is as consistent as any other read. The package knows nothing
// of connections or Raft: the caller runs the read barrier. See DESIGN.md.
package search

import (
	"context"
	"log/slog"
	"math"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/keyring"
	"github.com/raftkv/raftkv/cluster/sys/maxprocs"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/server/search/aggregate"
)

// cores is read at startup, because package maxprocs lowers GOMAXPROCS while the node is idle.
var cores = runtime.GOMAXPROCS(0)

// Cluster is what the Engine needs from the node.
type Cluster interface {
	// FollowerBarrier waits until this node has applied everything acknowledged before the call, and returns the
	// leader's clock.
	FollowerBarrier(ctx context.Context) (now int64, err error)
	// Tick waits until log time has reached now.
	Tick(ctx context.Context, now int64) error
	Local() api.Local
}

// Config connects an Engine to its node.
type Config struct {
	Machine *fsm.Machine
	Cluster Cluster
	Node    string      // this node's ID
	Queries api.Queries // reaches the cursors of other members; may be nil
	Groups  api.Groups  // nil if the cluster cannot be sharded
	// SyncHome waits until this node's group has the home group's definitions.
	SyncHome func(context.Context) error
	// OnCatalog, if set, is called after each change to the definitions. It must not block.
	OnCatalog func()
	// ErrorCodes makes ClientError add the codes of package errcode.
	ErrorCodes bool

	Dir  string           // for saved graphs and the size of the indexes; "" disables them
	Keys *keyring.Keyring // encrypts them; nil means plaintext

	// MemoryLimit returns the size of all indexes at which one is discarded, and Capacity the lower size up to which
	// new ones are admitted. Both must be cheap. nil means no limit.
	MemoryLimit, Capacity func() int64

	// Go runs background work, which ends when Stopping is done. It reports false once the node is stopping.
	Go       func(func()) bool
	Stopping context.Context
	Log      *slog.Logger
}

// An Engine holds the indexes of one node. It is safe for concurrent use, and does no work while there are none.
type Engine struct {
	Config
	table      atomic.Pointer[table]
	adopting   sync.Mutex // serializes changes to table, and guards the next two fields
	watching   int        // what needs the journal: a table with indexers, and each Followup
	admissions []admission
	journal    journal
	forecaster forecaster
	walker     walker
	workers    chan struct{} // a semaphore for background work, which leaves a core to Raft and the clients
	estimating chan struct{} // a lock, because the samples of estimates are not counted as memory
	running    atomic.Int64  // the number of Read calls in flight
	retrying   chan struct{} // a lock, held by the Read that is retrying a query
	files      graphFiles
	cursors    *cursors
	replayed   atomic.Bool // a read barrier has succeeded
	rebuilds   rebuilds
	held       atomic.Pointer[heldSlots]

	bytes         atomic.Int64 // of all indexes
	size          savedSize
	shedding      sync.Mutex
	largeDocument sync.Mutex // is held while one is indexed, because each may take half of the room
}

// A table holds the indexers of one catalog. It is immutable.
type table struct {
	catalog *schema.Catalog
	byName  map[string]*indexer
}

// New returns an Engine that follows cfg.Machine.
func New(cfg Config) *Engine {
	e := &Engine{Config: cfg, workers: make(chan struct{}, max(cores-1, 1)), estimating: make(chan struct{}, 1), retrying: make(chan struct{}, 1)}
	if cfg.MemoryLimit == nil {
		unlimited := func() int64 { return math.MaxInt64 }
		e.MemoryLimit, e.Capacity = unlimited, unlimited
	}
	e.files = graphFiles{dir: cfg.Dir, keys: cfg.Keys, log: cfg.Log, diskFull: func() bool { return cfg.Cluster.Local().Disk.Low }}
	e.table.Store(new(table))
	e.rebuilds.loads.Store(1)
	e.rebuilds.wake = make(chan struct{}, 1)
	e.journal.budget, e.walker.e, e.walker.hungry = e.journalBudget, e, make(chan struct{}, 1)
	e.forecaster.dataSize = cfg.Machine.Bytes
	e.cursors = newCursors(cfg, e.unreservedRoom)
	if cfg.Dir != "" && len(e.files.list()) > 0 {
		e.files.rekey()
		e.reserveSavedSize()
		e.Go(e.pruneFiles)
	}
	e.serveGroups()
	cfg.Machine.OnShards(func(before, after *shard.State) {
		if before.SameHolders(after) && before.Sharded() == after.Sharded() {
			return
		}
		for _, x := range e.table.Load().byName {
			notify(x.wake)
		}
	})
	cfg.Machine.OnUnload(e.unload)
	cfg.Machine.OnCatalog(func() {
		if e.Go(func() { e.current() }); cfg.OnCatalog != nil {
			cfg.OnCatalog()
		}
	})
	return e
}

// unload frees the indexes before a snapshot is loaded, because loading may need their memory. It must not take the
// indexers' gates: the holder of a gate may be waiting for the load to finish.
func (e *Engine) unload() {
	e.journal.loseAll()
	e.rebuilds.begin()
	for _, x := range e.table.Load().byName {
		x.discard()
		notify(x.wakeLinker)
	}
}

// current returns the table of the latest catalog.
func (e *Engine) current() *table {
	if t := e.table.Load(); t.catalog.SameIndexes(e.Machine.Catalog()) {
		return t
	}
	e.adopting.Lock()
	defer e.adopting.Unlock()
	old, catalog := e.table.Load(), e.Machine.Catalog()
	if old.catalog.SameIndexes(catalog) {
		return old
	}
	indexers := make(map[string]*indexer)
	for _, def := range catalog.List() {
		if x := old.byName[def.Name]; x != nil && x.def.Equal(def) {
			indexers[def.Name] = x
		} else {
			indexers[def.Name] = e.successor(x, def)
		}
	}
	next := &table{catalog, indexers}
	e.replace(old, next)
	return next
}

// successor returns a new indexer with the room of previous, which may be nil, or with what Admit has estimated if that
// is more.
func (e *Engine) successor(previous *indexer, def *schema.Definition) *indexer {
	x, size := newIndexer(e, def), e.takeAdmission(def)
	if previous != nil {
		used, pending := previous.footprint()
		size = max(size, used+pending)
		x.memory.fitted.Store(max(previous.memory.fitted.Load(), used))
	}
	e.forecaster.follow(&x.memory.forecast, x.stale.scan.prefixes, size)
	return x
}

// watch changes the number of the journal's users. It waits for Apply only when the first comes or the last goes. The
// caller holds adopting.
func (e *Engine) watch(delta int) {
	if e.watching += delta; e.watching == 0 {
		e.Machine.SetWatcher(nil)
	} else if e.watching == delta {
		e.Machine.SetWatcher(watcher{&e.journal, &e.forecaster})
	}
}

// A watcher is the Engine's keyspace.Watcher.
type watcher struct {
	journal    *journal
	forecaster *forecaster
}

func (w watcher) Changed(key []byte) {
	w.forecaster.count(key)
	w.journal.changed(key)
}

func (w watcher) Replaced() { w.journal.loseAll() }

// replace stops the indexers that only old has, and starts those that only next has.
func (e *Engine) replace(old, next *table) {
	hadGraphs := false
	for name, x := range old.byName {
		if next.byName[name] != x {
			x.dropped.Store(true)
			x.stop()
			e.cursors.table.DeleteFunc(func(o aggregate.Owner) bool { return o.Revision == x.def.Revision() })
			hadGraphs = hadGraphs || hasGraphs(x.def)
		}
	}
	if len(old.byName) == 0 && len(next.byName) > 0 { // before any view of the new indexers
		e.watch(1)
		e.startCensus(next)
	}
	e.table.Store(next)
	if len(old.byName) > 0 && len(next.byName) == 0 {
		e.watch(-1)
	}
	for name, x := range next.byName {
		if old.byName[name] != x {
			e.start(x, old.byName[name])
		}
	}
	if hadGraphs && e.Dir != "" {
		e.Go(e.pruneFiles)
	}
}

// start runs x in the background. previous is the stopped indexer of the same name, or nil.
func (e *Engine) start(x, previous *indexer) {
	ctx, stop := context.WithCancel(e.Stopping)
	x.stop = stop
	var saved <-chan struct{}
	if previous != nil {
		saved = previous.stopped
	}
	e.Go(func() {
		defer close(x.stopped)
		var wg sync.WaitGroup
		if saved != nil { // the two do not fit in memory together
			<-saved
		}
		wg.Go(func() { x.work(ctx) })
		if hasVectors(x.def) {
			x.maintainGraphs(ctx)
		}
		if wg.Wait(); x.dropped.Load() {
			x.abandon()
		}
	})
}

// onWorker runs a short piece of background work, unless ctx is done first. No commit slows such work, so it first lets
// the collector catch up.
func (e *Engine) onWorker(ctx context.Context, work func()) {
	if ctx.Err() != nil {
		return
	}
	select {
	case e.workers <- struct{}{}:
		defer func() { <-e.workers }()
		maxprocs.WillBlock() // so that the work does not hold the only P
		e.Machine.PaceAllocations()
		work()
	case <-ctx.Done():
	}
}

// awaitReplay waits until the node has caught up with its cluster for the first time, and reports whether it has.
func (e *Engine) awaitReplay(ctx context.Context) bool {
	if !e.replayed.Load() && e.awaitBarrier(ctx) {
		e.replayed.Store(true)
	}
	return e.replayed.Load()
}

// pruneFiles removes the graphs of dropped indexes.
func (e *Engine) pruneFiles() {
	if len(e.files.list()) == 0 || !e.awaitReplay(e.Stopping) { // the rest of the log may create an index again
		return
	}
	e.files.prune(func() (names []string) {
		for _, def := range e.Machine.Catalog().List() {
			if hasGraphs(def) {
				names = append(names, def.Name)
			}
		}
		return names
	})
}

// Totals sums up the indexes of this node. Its figures may lag behind the keyspace.
type Totals struct {
	Indexes   int64
	Documents int64
	Bytes     int64
	Building  int64   // indexes whose queries must wait
	Progress  float64 // of the slowest build, from 0 to 1
	Pending   int64   // keys that are known to await indexing
	Unlinked  int64   // vectors that queries find by scanning
	Rejected  int64   // keys whose values do not fit their fields, or the memory
	Failed    int64
	Failure   string // why one of the failed indexes is unusable
}

// Totals does not wait for Apply or for queries.
func (e *Engine) Totals() Totals {
	t := Totals{Progress: 1}
	t.Bytes, _ = e.Memory()
	for _, x := range e.table.Load().byName {
		t.Indexes++
		if f := x.failure.Load(); f != nil {
			t.Failed, t.Failure = t.Failed+1, max(t.Failure, f.reason)
			continue
		}
		t.Documents += x.documents.Load()
		t.Rejected += x.documentFailures.Load()
		t.Pending += x.pending.Load()
		if b := x.build.Load(); b != nil {
			t.Unlinked += int64(b.index.Backlog())
		}
		if x.walking.Load() {
			t.Building, t.Progress = t.Building+1, min(t.Progress, math.Float64frombits(x.stale.scan.progress.Load()))
		}
	}
	return t
}
