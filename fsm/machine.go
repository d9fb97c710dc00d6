// Package fsm implements the replicated state machine. A Machine applies log entries, answers
// reads, and writes and loads snapshots. It knows nothing of sockets, Raft or clocks: time and
// randomness come from the log. See DESIGN.md.
package fsm

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/dedup"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/internal/memo"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/shard/move"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/fsm/workmem"
	"github.com/raftkv/raftkv/resp"
)

// Machine holds the replicated state. It is safe for concurrent use, but calls to Apply, Skip and
// Restore must be serialized in log order.
type Machine struct {
	status   status // has its own lock
	timer    commandTimer
	nextSeed func() uint64 // status.nextSeed, bound once to avoid an allocation per read
	heap     workmem.Heap  // may be nil

	mu stateLock // guards the fields below

	// Replicated state, together with status.current.
	keys     *keyspace.Space
	chunks   chunk.Buffer // incomplete chunked proposals
	dedup    *dedup.Store
	scripts  scripting
	receiver *move.Receiver // of the incoming move; may be nil

	// Node-local state.
	cache     *memo.Cache // belongs to keys; has its own lock
	observers observers
	changes   changeWriter
	access    AccessTracker // may be nil
	prefetch  prefetcher    // empty between entries
	recorder  resp.Writer   // records replies for deduplication
	memory    workmem.Meter // for the commands of an entry

	revocations uint64 // calls to RevokeSnapshots; changing it also needs status.mu

	abandonable     []*Snapshot // the open snapshots, if heap is set; see relievePressure
	uncheckedWrites int
	shrunkPages     int64 // see paceDeletion

	expired, evicted uint64
	evictedBytes     int64 // see BytesBeforeEviction
}

// Position identifies a log entry.
type Position struct{ Index, Term uint64 }

// New returns an empty Machine.
func New() *Machine {
	m := &Machine{keys: keyspace.New([16]byte{}), dedup: new(dedup.Store), cache: new(memo.Cache)}
	m.mu.readerLeft.L = &m.mu.views
	m.status.current = new(published)
	m.nextSeed, m.prefetch.members = m.status.nextSeed, true
	m.scripts.cache = new(script.Cache)
	m.memory.InApply = true
	return m
}

// replace installs a new keyspace, configured from state. It drops every reference to the old
// keyspace, which may be large. The caller must hold mu.
func (m *Machine) replace(keys *keyspace.Space, state *system.State) {
	hadKeys := m.keys.Counter() > 0
	m.keys, m.receiver, m.scripts.logMark = keys, nil, 0
	keyspace.SlotsOf(keys).Assign(state.Shards())
	m.observers.signalAll()
	m.keys.SetLimits(encodingLimits(state))
	m.keys.SetAccessLog(m.access)
	m.keys.OnCopy(m.relievePressure)
	m.keys.OnShrink(m.paceDeletion)
	m.cache = new(memo.Cache)
	m.observers.attachEvents(keys)
	m.observers.attachNotifications(keys, state)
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
	if end, hasDue := m.dedup.Due(); hasDue && (!ok || end < due) {
		due, ok = end, true
	}
	if purgeDue(m.keys, state.Shards()) && (!ok || now < due) {
		due, ok = now, true
	}
	keyspace.SlotsOf(m.keys).Settle()
	if m.access != nil {
		m.access.Applied(m.keys.Counter())
	}
	m.observers.deliverEvents(at, state)
	next := &published{
		at: at, now: now, wallOffset: m.keys.WallOffset(), due: due, hasDue: ok,
		bytes: m.keys.Bytes(), evictedBytes: m.evictedBytes, system: state, scripts: m.scripts.cache.Catalog,
		hasGarbage: keyspace.SlotsOf(m.keys).HasGarbage(),
	}
	old := m.status.current.system
	m.status.mu.Lock()
	m.status.current = next
	m.status.mu.Unlock()
	m.observers.systemChanged(old, state)
	m.changes.commit(at.Index) // last, so that feed readers are checked against this entry's ACL
}

// Applied returns the position of the last entry that was applied or skipped.
func (m *Machine) Applied() Position { return m.status.load().at }

// Now returns the log time in Unix milliseconds, or 0 before the first entry.
func (m *Machine) Now() int64 { return m.status.load().now }

// NextDue returns the earliest log time at which a key, session or incomplete proposal expires.
// Keys are excluded while active expiry is disabled. Garbage from slot moves is due at once.
func (m *Machine) NextDue() (ms int64, ok bool) {
	s := m.status.load()
	return s.due, s.hasDue
}

// Bytes returns Stats.Bytes without waiting for Apply.
func (m *Machine) Bytes() int64 { return m.status.load().bytes }

// ClusterID returns the cluster UUID, or "" before bootstrap.
func (m *Machine) ClusterID() string { return m.status.load().system.ClusterID() }

// Version returns the cluster version, or 0 before bootstrap.
func (m *Machine) Version() uint64 { return m.status.load().system.Version() }

// CheckSupported returns an error if a system command is too new for the cluster version.
func (m *Machine) CheckSupported(args [][]byte) error {
	return m.status.load().system.CheckSupported(args)
}

// HasAccess reports whether the cluster version supports users and join tokens.
func (m *Machine) HasAccess() bool { return m.status.load().system.HasAccess() }

// Users returns the users of m, or nil if no user was ever changed.
func (m *Machine) Users() *system.Users { return m.status.load().system.Users() }

// UsersRevision returns the number of changes made to the users.
func (m *Machine) UsersRevision() uint64 { return m.status.load().system.Users().Rev() }

// Members returns the members, sorted by ID.
func (m *Machine) Members() []system.Member {
	return slices.Clone(m.status.load().system.Members())
}

// Member returns the member with the given ID.
func (m *Machine) Member(id string) (system.Member, bool) {
	return m.status.load().system.Member(id)
}

// Tokens returns the unused join tokens, and whether joining needs one.
func (m *Machine) Tokens() (open []system.Token, required bool) {
	open, required = m.status.load().system.Tokens()
	return slices.Clone(open), required
}

// CheckToken returns an error if a node may not join with the token whose hash is given. hash is ""
// for no token.
func (m *Machine) CheckToken(hash string, now int64) error {
	return m.status.load().system.CheckToken(hash, now)
}

// Departure returns the former member with the given ID.
func (m *Machine) Departure(id string) (system.Departure, bool) {
	return m.status.load().system.Departure(id)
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
		if isDB(db) {
			versions[i] = watchVersion(m.keys, m.status.current.system.Shards(), &entry.Watch{DB: db, Key: key}, now)
		}
	}
	return versions
}

func isDB(db int) bool { return db >= 0 && db < keyspace.Databases }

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

// Clocks holds the time of the last applied entry.
type Clocks struct {
	Now        int64 // log time, in Unix milliseconds
	WallOffset int64 // wall-clock time minus log time on the leader
	// Version is the cluster version. Below feature.WallClock, WallOffset is 0.
	Version uint64
}

// Clocks returns the time of the last applied entry.
func (m *Machine) Clocks() Clocks {
	s := m.status.load()
	return Clocks{s.now, s.wallOffset, s.system.Version()}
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
