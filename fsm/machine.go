// Package fsm is the Machine: the replicated state, and the only thing that changes it.
// It brings together the data commands and the state, applies log entries, answers reads,
// and writes and loads snapshots. It knows no sockets, no Raft and no clock: time and
// random numbers come from the log. DESIGN.md explains why.
package fsm

import (
	"slices"
	"sync"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/chunk"
	"github.com/raftkv/raftkv/fsm/dedup"
	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// Machine is the replicated state with its lock. Any goroutine may call any method. But
// Apply, Skip and Restore must be called one at a time, in the order of the log.
type Machine struct {
	mu    sync.RWMutex
	keys  *keyspace.Space // guarded by mu
	ahead ahead           // guarded by mu; for writes; empty between two entries
	shelf chunk.Shelf     // guarded by mu; large proposals that still lack pieces
	once  *dedup.Memory   // guarded by mu; what must not be done again

	recorder resp.Writer // guarded by mu; for a reply that is kept

	// brief is only held for a moment. So what it guards can be read while a long command
	// holds mu. To hold both, lock mu first.
	brief   sync.Mutex
	shown   *shown        // guarded by brief; only replaced while mu is held, after the change it shows
	reads   uint64        // guarded by brief; gives each read other random numbers
	hits    uint64        // guarded by brief; keys that this node's reads found
	misses  uint64        // guarded by brief; keys that they did not find
	expired uint64        // guarded by mu
	evicted uint64        // guarded by mu
	uses    keyspace.Uses // guarded by mu

	evictedBytes int64 // guarded by mu; see BytesBeforeEviction

	draw  func() uint64 // drawChance, made once
	clock func() int64  // see Time; may be nil

	cache cache

	onUsers    []func(*system.Users) // guarded by mu
	onSettings []func(*system.State) // guarded by mu

	events    keyspace.Events // guarded by mu: empty between two entries
	listeners []*listener     // guarded by mu

	scripts scripting // guarded by mu

	signals  keyspace.Signals // guarded by mu: empty between two entries
	waiters  Waiters          // guarded by mu; nil if there are never any
	notifier notifier         // guarded by mu

	changes changes          // guarded by mu
	journal *backlog.Journal // guarded by brief; nil if none is kept
}

// shown never changes once it is published.
type shown struct {
	at      Position
	now     int64 // the logged clock: it never goes back, except by Restore
	ahead   int64 // how far the wall clock is ahead of it, as logged last
	due     int64 // the earliest expiry time of anything that entries will remove, if hasDue
	hasDue  bool
	bytes   int64 // the keyspace's size, as it is counted
	system  *system.State
	scripts script.Catalog

	evictedBytes int64
}

// Position is a place in the log.
type Position struct{ Index, Term uint64 }

// New returns an empty Machine.
func New() *Machine {
	m := &Machine{keys: keyspace.New([16]byte{}), once: new(dedup.Memory), shown: &shown{}}
	m.draw, m.ahead.members = m.drawChance, true
	m.scripts.known = new(script.Known)
	return m
}

// look returns what can be read without waiting.
func (m *Machine) look() *shown {
	m.brief.Lock()
	defer m.brief.Unlock()
	return m.shown
}

// replace gives the Machine another keyspace, with the limits from the settings. Nothing
// keeps the old one alive, because it may be large. Callers hold mu.
func (m *Machine) replace(keys *keyspace.Space, state *system.State) {
	had := m.keys.Counter() > 0
	m.keys = keys
	m.signalReplaced()
	m.keys.SetLimits(limits(state))
	m.cache.clear()
	m.tellFrom(keys)
	m.notifyFrom(keys, state)
	if had || keys.Counter() > 0 {
		m.keys.TellReplaced()
	}
}

// publish shows the state after the entry at a position. Callers hold mu.
func (m *Machine) publish(at Position, now int64, state *system.State) {
	due, ok := m.keys.NextDue()
	ok = ok && state.ExpiresActively()
	if end, waits := m.shelf.Due(); waits && (!ok || end < due) {
		due, ok = end, true
	}
	if end, some := m.once.Due(); some && (!ok || end < due) {
		due, ok = end, true
	}
	m.tellEvents(at, state)
	next := &shown{at: at, now: now, ahead: m.keys.Ahead(), due: due, hasDue: ok, bytes: m.keys.Bytes(), system: state, scripts: m.scripts.known.Catalog}
	next.evictedBytes = m.evictedBytes
	m.brief.Lock()
	changed, set := state.Users() != m.shown.system.Users(), otherSettings(state, m.shown.system) || state.Version() != m.shown.system.Version()
	set = set || state.Importing() != m.shown.system.Importing()
	m.shown = next
	m.brief.Unlock()
	if changed {
		for _, tell := range m.onUsers {
			tell(state.Users())
		}
	}
	if set {
		for _, tell := range m.onSettings {
			tell(state)
		}
	}
	m.changes.commit(at.Index) // last, so that no reader is shown the entry by the rights before it
}

// OnUsers calls tell with the users, now and after each change, before anybody gets the
// reply to the change. tell must not wait, and must not call the Machine.
func (m *Machine) OnUsers(tell func(*system.Users)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.onUsers = append(m.onUsers, tell)
	tell(m.look().system.Users())
}

// OnSettings does the same with the cluster's settings, its version and its import mode: tell may
// ask the state for them.
func (m *Machine) OnSettings(tell func(*system.State)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.onSettings = append(m.onSettings, tell)
	tell(m.look().system)
}

// Applied returns the position of the last entry that was applied or skipped.
func (m *Machine) Applied() Position { return m.look().at }

// Now returns the logged clock in Unix milliseconds, 0 before the first entry.
func (m *Machine) Now() int64 { return m.look().now }

// NextDue returns the earliest expiry time of any key, by the logged clock. It returns
// none while the removal of expired keys is switched off.
func (m *Machine) NextDue() (ms int64, ok bool) {
	s := m.look()
	return s.due, s.hasDue
}

// Bytes returns the memory of keys and values, as Stats does, but never waits.
func (m *Machine) Bytes() int64 { return m.look().bytes }

// ClusterID returns the cluster's UUID, empty before it is founded.
func (m *Machine) ClusterID() string { return m.look().system.ClusterID() }

// Version returns the cluster version, 0 before the cluster is founded.
func (m *Machine) Version() uint64 { return m.look().system.Version() }

// version is the cluster version that commands follow.
func (m *Machine) version() uint64 { return m.look().system.Effective() }

// Admits says why a system command with these arguments must not be logged yet. It
// returns nil if it may.
func (m *Machine) Admits(args [][]byte) error { return m.look().system.Admits(args) }

// HasAccess says whether the cluster can have users and join tokens.
func (m *Machine) HasAccess() bool { return m.look().system.HasAccess() }

// UsersRevision counts the changes of users.
func (m *Machine) UsersRevision() uint64 { return m.look().system.Users().At() }

// Members returns the members with their announced addresses, ordered by id.
func (m *Machine) Members() []system.Member {
	return slices.Clone(m.look().system.Members())
}

// Member returns one member.
func (m *Machine) Member(id string) (system.Member, bool) {
	return m.look().system.Member(id)
}

// Tokens returns the unused join tokens, and whether joining needs one.
func (m *Machine) Tokens() (open []system.Token, required bool) {
	open, required = m.look().system.Tokens()
	return slices.Clone(open), required
}

// CheckToken says why a node cannot join with this token now. hash is the token's hash,
// or "" if there is no token.
func (m *Machine) CheckToken(hash string, now int64) error {
	return m.look().system.CheckToken(hash, now)
}

// Departure returns a former member.
func (m *Machine) Departure(id string) (system.Departure, bool) {
	return m.look().system.Departure(id)
}

// Versions returns the keys' versions, for WATCH: an EXEC with these versions runs only
// if none of the keys has changed until then. In rare cases an EXEC fails without a
// change (see keyspace/version.go). In a database that does not exist, all keys count as
// changed.
func (m *Machine) Versions(db int, keys [][]byte) []uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	now := m.Now()
	versions := make([]uint64, len(keys))
	for i, key := range keys {
		if isDB(db) {
			versions[i] = m.keys.Version(db, key, now)
		}
	}
	return versions
}

// looked counts the keys that a read has found and not found.
func (m *Machine) looked(hits, misses uint64) {
	if hits+misses == 0 {
		return
	}
	m.brief.Lock()
	m.hits += hits
	m.misses += misses
	m.brief.Unlock()
}

func isDB(db int) bool { return db >= 0 && db < keyspace.Databases }

// DBStats are INFO's figures for a database.
type DBStats struct {
	Keys    int   // keys that exist
	Expires int   // keys with an expiry time
	AvgTTL  int64 // their mean time to live in milliseconds, from a sample
	Due     int   // expired keys that have not been removed yet
}

// Stats are INFO's figures for the whole keyspace.
type Stats struct {
	Databases []DBStats // indexed by database number
	Bytes     int64     // keys and values with their overhead; the same on every replica
	Expired   uint64    // expired keys removed since this process started
	Evicted   uint64    // keys evicted since then
	// Hits and Misses count the keys that reads for this node's clients found and did not
	// find, since this process started.
	Hits, Misses uint64
}

// Stats returns INFO's figures for the keyspace.
func (m *Machine) Stats() Stats {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := Stats{Bytes: m.keys.Bytes(), Expired: m.expired, Evicted: m.evicted}
	m.brief.Lock()
	s.Hits, s.Misses = m.hits, m.misses
	m.brief.Unlock()
	now := m.Now()
	for db := range keyspace.Databases {
		s.Databases = append(s.Databases, DBStats(m.keys.Stats(db, now)))
	}
	return s
}

// CountKeysInSlot returns how many keys of database 0 are in a hash slot, 0 for a slot
// that does not exist.
func (m *Machine) CountKeysInSlot(slot int) int {
	if slot < 0 || slot >= resp.Slots {
		return 0
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.keys.CountInSlot(0, slot, m.Now())
}

// KeysInSlot returns up to most keys of database 0 in a hash slot.
func (m *Machine) KeysInSlot(slot, most int) [][]byte {
	if slot < 0 || slot >= resp.Slots {
		return nil
	}
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.keys.ListSlot(0, slot, most, m.Now())
}
