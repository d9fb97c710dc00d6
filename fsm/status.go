package fsm

import (
	"slices"
	"sync/atomic"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/internal/base/prng"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/fsm/system"
)

// status is the part of a Machine that stays readable while a long entry holds Machine.mu.
type status struct {
	current atomic.Pointer[published]       // replaced only while Machine.mu is held
	backlog atomic.Pointer[backlog.Backlog] // nil if disabled

	_            [64]byte      // every read changes the counters, so they get a cache line of their own
	seeds        atomic.Uint64 // calls to nextSeed
	hits, misses atomic.Uint64 // see Stats
	_            [64]byte
}

// published is an immutable summary of the state after an entry.
type published struct {
	at         Position
	now        int64 // log time; only Restore moves it back
	wallOffset int64 // wall-clock time minus log time
	due        int64 // time of the next expiry, if hasDue; see NextDue
	hasDue     bool
	bytes      int64 // accounted size of the keyspace
	system     *system.State
	scripts    script.Registry
	catalog    *schema.Catalog

	scriptMemory, catalogMemory int64 // see Machine.Definitions

	evictedBytes int64
	changes      int64 // see Machine.Changes
	hasGarbage   bool
}

// load returns the state after the last applied entry.
func (s *status) load() *published { return s.current.Load() }

// version returns the cluster version in effect.
func (s *status) version() uint64 { return s.load().system.Effective() }

// nextSeed returns a different random seed on every call.
func (s *status) nextSeed() uint64 { return prng.Mix(s.seeds.Add(1)) }

func (s *status) countLookups(hits, misses uint64) {
	if hits > 0 {
		s.hits.Add(hits)
	}
	if misses > 0 {
		s.misses.Add(misses)
	}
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

// Definitions returns the memory of the scripts, libraries and search catalog, which Bytes does not include. It is the same
// on all replicas.
func (m *Machine) Definitions() int64 {
	s := m.status.load()
	return s.scriptMemory + s.catalogMemory
}

// definitions is Definitions for a caller that holds m.mu.
func (m *Machine) definitions() int64 { return m.scripts.Cache.Memory() + m.catalogMemory() }

// catalogMemory returns the memory of the search catalog. It walks the catalog only if the running entry has changed it.
func (m *Machine) catalogMemory() int64 {
	catalog := m.keys.Catalog()
	if last := m.status.load(); last.catalog == catalog {
		return last.catalogMemory
	}
	return catalog.Memory()
}

// Changes returns the number of commands that have changed data or functions since the process started.
func (m *Machine) Changes() int64 { return m.status.load().changes }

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

// Users returns the users, or nil if no user was ever changed.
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

// AcceptsChunks reports whether large proposals may be chunked now, and whether that will stay
// true: an uninitialized node may still join an older cluster.
func (m *Machine) AcceptsChunks() (now, permanent bool) {
	s := m.status.load().system
	return s.Effective() >= feature.Chunks, s.Version() >= feature.Chunks
}
