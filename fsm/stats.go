package fsm

import (
	"slices"

	"github.com/raftkv/raftkv/fsm/keyspace"
	"github.com/raftkv/raftkv/fsm/script"
	"github.com/raftkv/raftkv/fsm/system"
)

// DBStats holds the INFO statistics of one database.
type DBStats = keyspace.Stats

// Stats holds the INFO statistics of the keyspace. The counters start at 0 when the process starts.
type Stats struct {
	Databases []DBStats // the base databases, and the others that have keys
	Bytes     int64     // keys, values and overhead; equal on every replica
	Expired   uint64    // expired keys removed
	Evicted   uint64    // keys evicted
	// ExpiredFields counts expired hash fields removed. The active counts omit what commands removed.
	ExpiredActive, ExpiredFields, ExpiredFieldsActive uint64
	// Hits and Misses count key lookups by reads of this node's clients.
	Hits, Misses uint64
	Imports      int               // open imports
	ImportMode   system.ImportMode // the strictest of their modes
}

// Stats returns the keyspace statistics.
func (m *Machine) Stats() Stats {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s, now := m.totals(), m.Now()
	for db := range m.keys.EachDB {
		s.Databases = append(s.Databases, m.keys.Stats(db, now))
	}
	return s
}

// Totals is like Stats without Databases, and takes constant time.
func (m *Machine) Totals() Stats {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.totals()
}

func (m *Machine) totals() Stats {
	s := Stats{Bytes: m.keys.Bytes(), Evicted: m.evicted}
	s.Expired, s.ExpiredActive = m.counts.ExpiredKeys.Total, m.counts.ExpiredKeys.Active
	s.ExpiredFields, s.ExpiredFieldsActive = m.counts.ExpiredFields.Total, m.counts.ExpiredFields.Active
	s.Hits, s.Misses = m.status.hits.Load(), m.status.misses.Load()
	state := m.status.load().system
	s.Imports, s.ImportMode = len(state.Imports()), state.Importing()
	return s
}

// UsedDatabases returns the numbers of the databases that may have keys, in ascending order.
func (m *Machine) UsedDatabases() []int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return slices.Collect(m.keys.EachDB)
}

// Footprint returns Bytes and an estimate of the memory that the keyspace really takes, counting
// copies as if they shared nothing. It reads a sample of bounded size under the read lock.
func (m *Machine) Footprint() (bytes int64, f keyspace.Footprint) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.keys.Bytes() - m.ColdBytes(), m.keys.Footprint()
}

// ScriptStats describes the cached scripts and functions. All fields but Evicted are equal on every
// replica.
type ScriptStats struct {
	Known   int   // cached scripts
	Bytes   int64 // their size
	Evicted int64 // scripts evicted from the cache since the process started

	// Loaded is the accounted size of the scripts from SCRIPT LOAD, which fails above MaxLoaded.
	Loaded, MaxLoaded int64

	Libraries, Functions int
	LibraryBytes         int64

	Memory int64 // of the scripts and libraries, once they are compiled
}

// Scripts returns the script statistics.
func (m *Machine) Scripts() ScriptStats {
	m.mu.RLock()
	defer m.mu.RUnlock()
	cache := m.scripts.Cache
	libraries := cache.Libraries
	return ScriptStats{
		Known: cache.Len(), Bytes: int64(cache.Bytes()), Evicted: cache.Evicted(),
		Loaded: int64(cache.PinnedBytes()), MaxLoaded: script.MaxPinnedBytes,
		Libraries: libraries.Len(), Functions: libraries.Count(), LibraryBytes: int64(libraries.Bytes()), Memory: cache.Memory(),
	}
}

// SetClock sets the nanosecond clock used to measure entry.Command.Took. The state never depends on
// it. Call SetClock before the first entry; without it, commands are not timed.
func (m *Machine) SetClock(clock func() int64) { m.timer.Clock = clock }
