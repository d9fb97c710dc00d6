package server

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/server/internal/peerusers"
	"github.com/raftkv/raftkv/server/observe/diagnosis"
	"github.com/raftkv/raftkv/server/users"
)

// trackUsers connects the users to what changes them or the node's standing.
func (s *Server) trackUsers(o *Options) {
	sh := s.shared
	sh.Machine.OnUsers(sh.Users.Update)
	sh.Machine.OnShards(func(_, after *shard.State) { sh.Users.SetShards(after) })
	sh.Machine.OnSettings(func(state *system.State) {
		if sh.Users.SetVersion(state.Version()); state.ClusterID() != "" {
			sh.Users.SetShards(state.Shards())
			sh.Users.SetMarking(state.Version())
		}
		if state.Version() <= feature.LastAutomatic && o.LoadsAsMember != nil && o.LoadsAsMember(state) {
			sh.Users.MarkEstablished()
		}
		if slices.ContainsFunc(state.Pending(), func(m system.OldMember) bool { return m.ID == sh.NodeID && m.NewDir != "" }) {
			sh.Users.MarkFollowing(state.Users())
		}
	})
	if sh.Auth.Isolated = o.OnMembership == nil; !sh.Auth.Isolated {
		sh.Auth.Peers = peerusers.New(peerusers.Config{
			NodeID: o.NodeID, Users: sh.Users, Cluster: sh.Auth.Cluster, Queries: o.Queries, NeedsLogin: s.Inspector().NeedsLogin, Log: o.Logger,
			Inherited: o.Inherited,
		})
		o.OnMembership(sh.Auth.SetMembership)
	}
	if o.OnDivergence != nil {
		o.OnDivergence(sh.Users.SetDivergence)
	}
}

// Inherited returns the restrictions that this node's default user has from the other members, if any.
func (s *Server) Inherited() users.Restrictions {
	if t := s.shared.Users.Table(); t.Inherits() {
		return t.Restrictions()
	}
	return users.Restrictions{}
}

// watchUsers enforces ACL changes on open connections and keeps the users file up to date, until shutdown.
func (s *Server) watchUsers() {
	sh := s.shared
	s.background(func() { sh.Auth.Run(sh.Stopping) })
	if sh.Auth.Peers != nil {
		s.background(func() { sh.Auth.Peers.Run(sh.Stopping) })
	}
	s.background(func() {
		if sh.Users.Await(sh.Stopping); sh.Users.CaughtUp() {
			s.proposeInitialSettings()
		}
	})
	unsaved := make(chan struct{}, 1) // a slow disk must not delay enforcement
	defer close(unsaved)
	s.background(func() { s.persistUsers(unsaved) })
	localLogin := &s.commands.Backups.LocalLogin
	ownLogin := localLogin.Load()
	for {
		select {
		case <-sh.Users.Changed():
		case <-sh.Stopping.Done():
			return
		}
		select {
		case unsaved <- struct{}{}:
		default:
		}
		sh.EnforceUsers()
		if edits := s.edits.Load(); edits != nil {
			edits.Notify()
		}
		localLogin.Store(ownLogin || sh.Users.Table().Inherits())
	}
}

// describeAccess reports who may log in to this node, or nil if it serves no data.
func (s *Server) describeAccess() *diagnosis.Access {
	t := s.shared.Users.Table()
	if t.Standing() != users.Serving {
		return nil
	}
	own := t.Unlogged()
	return &diagnosis.Access{
		Revision: t.Revision(), Open: t.Default().Open(), OwnUsers: len(own), Copy: t.IsCopy(), Inherits: t.Inherits(),
		Digest: fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, own))), StaleFor: s.shared.Home.Silence().Seconds(),
	}
}

// persistUsers writes the users file after each signal, and a last time when unsaved is closed.
func (s *Server) persistUsers(unsaved <-chan struct{}) {
	const rekeyInterval = 5 * time.Second
	for open := true; open; {
		var retry <-chan time.Time
		if s.shared.Users.NeedsRekey() {
			retry = time.After(rekeyInterval)
		}
		select {
		case _, open = <-unsaved:
		case <-retry:
		}
		s.shared.Users.Persist(!open)
	}
}
