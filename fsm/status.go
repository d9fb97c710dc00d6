package fsm

import (
	"sync"

	"github.com/raftkv/raftkv/fsm/backlog"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/system"
)

// status is the part of a Machine that stays readable while a long entry holds Machine.mu. Its
// lock is held only briefly. To hold both, take Machine.mu first.
type status struct {
	mu sync.Mutex
	// current is replaced only while both locks are held, so either suffices to read it.
	current      *published
	backlog      *backlog.Backlog // nil if disabled
	seeds        uint64           // calls to nextSeed
	hits, misses uint64           // see Stats
	snapshots    int              // not yet released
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
	scripts    script.Catalog

	evictedBytes int64
	hasGarbage   bool
}

// load returns the state after the last applied entry.
func (s *status) load() *published {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current
}

// addSnapshots changes the number of open snapshots, and returns the result.
func (s *status) addSnapshots(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.snapshots += n
	return s.snapshots
}

// version returns the cluster version in effect.
func (s *status) version() uint64 { return s.load().system.Effective() }

// find resolves args at the current cluster version. Loading the version takes a lock, so find
// skips that for commands that every version has.
func (s *status) find(args [][]byte) (*command, error) {
	c, err := find(args, feature.Newest)
	if c != nil && c.From > feature.First {
		return find(args, s.version())
	}
	return c, err
}

// nextSeed returns a different random seed on every call.
func (s *status) nextSeed() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seeds++
	return mix(s.seeds)
}

func (s *status) countLookups(hits, misses uint64) {
	if hits+misses == 0 {
		return
	}
	s.mu.Lock()
	s.hits += hits
	s.misses += misses
	s.mu.Unlock()
}
