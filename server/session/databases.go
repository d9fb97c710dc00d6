package session

import (
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

// ConfiguredDatabases returns the number of databases that this node was started with. The cluster has at least as
// many once the node has proposed it.
func (sh *Shared) ConfiguredDatabases() int { return int(sh.Settings.Databases.Load()) }

// Databases returns the number of databases that clients may use, including those that this node has yet to propose.
func (sh *Shared) Databases() int { return max(sh.Machine.Databases(), sh.ConfiguredDatabases()) }

// knownDatabases is the number of databases as a transaction sees it.
type knownDatabases struct {
	n     int
	final bool // a SELECT has exceeded n once, so a higher n could change its result
}

// KnowsDB reports whether the current transaction may select db. The answer must not change before EXEC, which
// predicts the result of each SELECT. If the answer cannot be found, EXEC aborts, because the following commands would
// otherwise run in the wrong database.
func (s *Session) KnowsDB(db int) bool {
	if db >= s.databases.n && !s.databases.final {
		if err := s.awaitDB(db); err != nil && !strings.HasPrefix(err.Error(), string(resp.ErrDBRange)) {
			s.markDirty()
		}
		s.databases = knownDatabases{n: s.shared.Machine.Databases(), final: true}
	}
	return db < s.databases.n
}

// Select selects a database whose number is not negative.
func (s *Session) Select(db int) error {
	switch {
	case db < fsm.BaseDatabases:
	case s.InTransaction():
		if !s.KnowsDB(db) {
			return resp.ErrDBRange
		}
	default:
		if err := s.awaitDB(db); err != nil {
			return err
		}
	}
	s.SetDB(db)
	return nil
}

// awaitDB returns nil if the cluster has the database. A node that is starting or lagging may not know of it yet, and
// a client takes resp.ErrDBRange for a permanent error.
func (s *Session) awaitDB(db int) error {
	const timeout, interval = 5 * time.Second, 5 * time.Millisecond
	m := s.shared.Machine
	if db < m.Databases() {
		return nil
	}
	if _, err := s.shared.Replicator.FollowerBarrier(s.Context()); err != nil {
		return err
	}
	for deadline := time.Now().Add(timeout); db >= m.Databases(); {
		switch version := m.Version(); {
		case db >= s.shared.ConfiguredDatabases():
			return resp.ErrDBRange
		case version != 0 && version < feature.MoreDatabases: // a new node is at 0 until it has proposed its settings
			return resp.Error(string(resp.ErrDBRange) + " (" + feature.Unavailable(feature.MoreDatabases, version) + ")")
		case time.Now().After(deadline) || !sleep.For(s.Context(), interval):
			return resp.ErrLoading
		}
	}
	return nil
}
