// Package fsm implements the replicated state machine. A Machine applies log entries, answers
// reads, and writes and loads snapshots. It knows nothing of sockets, Raft or clocks: time and
// randomness come from the log. See DESIGN.md.
package fsm

import (
	"sync/atomic"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/datatype"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/memo"
	"github.com/raftkv/raftkv/fsm/internal/machine/changes"
	"github.com/raftkv/raftkv/fsm/internal/machine/dispatch"
	"github.com/raftkv/raftkv/fsm/internal/machine/luahost"
	"github.com/raftkv/raftkv/fsm/internal/machine/observer"
	"github.com/raftkv/raftkv/fsm/internal/machine/once"
	"github.com/raftkv/raftkv/fsm/internal/machine/pressure"
	"github.com/raftkv/raftkv/fsm/internal/machine/readlock"
	"github.com/raftkv/raftkv/fsm/internal/machine/spill"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/replycache"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/shard/guard"
	"github.com/raftkv/raftkv/fsm/shard/local"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
)

// Machine holds the replicated state. It is safe for concurrent use, but calls to Apply, Skip and
// Restore must be serialized in log order.
type Machine struct {
	types    *datatype.Table
	commands *dispatch.Table
	timer    dispatch.Timer
	status   status                 // has its own lock
	nextSeed func() uint64          // status.nextSeed, bound once to avoid an allocation per read
	pressure pressure.SnapshotGuard // its methods say which lock they need

	tiering *Tiering       // nil unless values may go cold; see SetTiering
	spiller *spill.Spiller // set along with tiering; has its own lock
	scratch bool           // see SetScratch
	salvage *Salvage       // nil except in a tool

	load loadState // only the applying goroutine changes it

	kept atomic.Pointer[keptCopySizes] // nil before the first MeasureKept

	mu readlock.Lock[readState] // guards the fields below

	applying *applier // nil between entries

	// Replicated state, together with status.current.
	keys    *keyspace.Space
	chunks  chunk.Buffer // incomplete chunked proposals
	replies *replycache.Store
	scripts luahost.Engine
	group   local.Group

	// Node-local state.
	cache      *memo.Cache      // belongs to keys; has its own lock
	unlogged   luahost.Unlogged // has its own lock
	observers  observer.Set
	changes    changes.Writer
	captures   Captures            // may be nil
	access     AccessTracker       // may be nil
	prefetch   dispatch.Prefetcher // empty between entries
	once       once.Runner
	memory     workmem.Meter // for the commands of an entry
	scriptMark uint64        // see trackScripts

	counts       keyspace.Counts
	evicted      uint64
	evictedBytes int64 // see BytesBeforeEviction
	// usageHash is a running hash of the steps and bytes that entries and scripts have used. Tests
	// compare it across replicas, because an accounting difference would otherwise show only when a
	// limit is reached.
	usageHash uint64
}

// The bounds of the number of databases.
const (
	BaseDatabases = keyspace.BaseDatabases
	MaxDatabases  = keyspace.MaxDatabases
)

// Position identifies a log entry.
type Position struct{ Index, Term uint64 }

// New returns an empty Machine.
func New() *Machine { return newMachine(types.Table(), table()) }

// NewWith returns an empty Machine that has the given value types instead of those of types.Table.
func NewWith(t *datatype.Table) *Machine { return newMachine(t, newTable(t)) }

func newMachine(t *datatype.Table, commands *dispatch.Table) *Machine {
	m := &Machine{types: t, commands: commands, keys: keyspace.New(t.Storage(), [16]byte{}), replies: new(replycache.Store), cache: new(memo.Cache)}
	m.mu.Init()
	m.status.current.Store(new(published))
	m.nextSeed = m.status.nextSeed
	m.pressure.Reads, m.memory.Relieve = &m.mu, m.relieve
	m.pressure.AfterCall = m.checkGrowth
	m.scripts.Cache = new(script.Cache)
	m.group.Changes = &m.changes
	m.group.Attach(m.keys, nil)
	m.prefetch.Use(m.commands)
	m.prefetch.Members = true
	m.once.Memory = &m.memory
	m.memory.InApply = true
	return m
}

// Types returns the value types of m.
func (m *Machine) Types() *datatype.Table { return m.types }

// replace installs a new keyspace, configured from state. It drops every reference to the old
// keyspace, which may be large. The caller must hold mu.
func (m *Machine) replace(keys *keyspace.Space, state *system.State) {
	hadKeys := m.keys.Counter() > 0
	m.keys, m.scriptMark = keys, 0
	m.group.Attach(keys, state.Shards())
	m.keys.Configure(state)
	m.keys.EnableTiering(m.tiering)
	m.keys.SetSpillsExpiring(state.Effective() >= feature.ReservedMemory)
	m.keys.SetSignalsVersion(state.Effective())
	m.keys.SetInlineSizes(state.Effective() >= feature.InlineSizes)
	m.keys.SetAccessLog(m.access)
	m.keys.OnCopy(m.pressure.CountWrite)
	m.keys.OnShrink(m.pressure.CountShrink)
	m.cache = new(memo.Cache)
	m.observers.Replaced(keys, state)
	if hadKeys || keys.Counter() > 0 {
		m.keys.EmitReplaced()
	}
}

// publish makes the state after the entry at the given position visible, and runs the callbacks.
// The caller must hold mu.
func (m *Machine) publish(at Position, now int64, state *system.State) {
	due, ok := m.keys.NextDue()
	ok = ok && state.ExpiresActively()
	if end, hasDue := m.chunks.Due(); hasDue && (!ok || end < due) {
		due, ok = end, true
	}
	if end, hasDue := m.replies.Due(); hasDue && (!ok || end < due) {
		due, ok = end, true
	}
	if m.group.PurgeDue(state.Shards()) && (!ok || now < due) {
		due, ok = now, true
	}
	m.keys.SettleExport()
	if m.access != nil {
		m.access.Applied(m.keys.Counter())
	}
	m.observers.DeliverEvents(at.Index, state)
	next := &published{
		at: at, now: now, wallOffset: m.keys.WallOffset(), due: due, hasDue: ok,
		bytes: m.keys.Bytes(), evictedBytes: m.evictedBytes, system: state, scripts: m.scripts.Cache.Registry,
		hasGarbage: m.keys.HasGarbage(), changes: int64(m.counts.Changes), catalog: m.keys.Catalog(),
		scriptMemory: m.scripts.Cache.Memory(), catalogMemory: m.catalogMemory(),
	}
	if m.spiller != nil {
		m.spiller.Publish(m.keys)
	}
	old := m.status.current.Swap(next)
	m.observers.SystemChanged(old.system, state, settingsDiffer(state, old.system))
	if next.catalog != old.catalog && m.observers.OnCatalog != nil {
		m.observers.OnCatalog()
	}
	m.changes.Commit(at.Index) // last, so that feed readers are checked against this entry's ACL
}

// Versions returns the keys' versions for WATCH. An EXEC carrying them runs only if no key has
// changed since. Rarely, it aborts without a change (see keyspace/version.go). Keys in an invalid
// database always count as changed.
func (m *Machine) Versions(db int, keys [][]byte) []uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	now := m.Now()
	versions := make([]uint64, len(keys))
	for i, key := range keys {
		if m.keys.HasDB(db) {
			versions[i] = guard.WatchVersion(m.keys, m.status.load().system.Shards(), &entry.Watch{DB: db, Key: key}, now)
		}
	}
	return versions
}

// CountKeysInSlot returns the number of keys of database 0 in a hash slot, or 0 for an invalid
// slot.
func (m *Machine) CountKeysInSlot(slot int) int {
	if slot < 0 || slot >= resp.Slots {
		return 0
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.keys.CountInSlot(0, slot, m.Now())
}

// KeysInSlot returns up to limit keys of database 0 in a hash slot.
func (m *Machine) KeysInSlot(slot, limit int) [][]byte {
	if slot < 0 || slot >= resp.Slots {
		return nil
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.keys.ListSlot(0, slot, limit, m.Now())
}

// RelocatePages starts a keyspace.Relocation. Each call of step holds the lock briefly, and reports whether
// pages remain.
func (m *Machine) RelocatePages(move func(page []byte) []byte) (step func() bool) {
	const pagesPerLock = 128
	r := keyspace.Relocation{Move: move}
	return func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return r.Step(m.keys, pagesPerLock)
	}
}

// Compact starts a pass that compresses the backlog and runs a keyspace.Compaction. Each call of step holds a
// lock briefly, and returns the bytes that it has freed and whether work remains.
func (m *Machine) Compact() (step func() (freed int, more bool)) {
	var keys keyspace.Compaction
	compress, compressing := m.Backlog().Compress(), true
	return func() (freed int, more bool) {
		if compressing {
			freed, compressing = compress()
			return freed, true
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		return keys.Step(m.keys)
	}
}

// PendingChunks returns the bytes buffered for incomplete chunked proposals, and whether there are
// any.
func (m *Machine) PendingChunks() (bytes int64, pending bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, p := range m.chunks.Parts() {
		bytes, pending = bytes+int64(len(p.Data)), true
	}
	return bytes, pending
}

// SetHeap bounds the working memory of reads by h. It must be called before m is used.
func (m *Machine) SetHeap(h workmem.Heap) { m.pressure.Heap, m.memory.Heap = h, h }

// PaceAllocations calls Pace on the heap, if one is set.
func (m *Machine) PaceAllocations() { m.pressure.Pace() }
