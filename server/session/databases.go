package session

import (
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

// KnowsDB reports whether db was a database when the current transaction began. The answer must not change before
// EXEC, which predicts the result of each SELECT.
func (s *Session) KnowsDB(db int) bool { return db < s.databases }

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
		switch {
		case db >= s.shared.ConfiguredDatabases():
			return resp.ErrDBRange
		case m.Version() < feature.MoreDatabases:
			return resp.Error(string(resp.ErrDBRange) + " (" + feature.Unavailable(feature.MoreDatabases, m.Version()) + ")")
		case time.Now().After(deadline) || !sleep.For(s.Context(), interval):
			return resp.ErrLoading
		}
	}
	return nil
}
