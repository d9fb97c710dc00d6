package session

import (
	"context"
	"errors"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/users"
)

// SyncUsers is like [auth.Authority.SyncUsers] but stops waiting if the client leaves. It does
// nothing inside EXEC, where blocking is not allowed.
func (s *Session) SyncUsers() (waited bool) {
	if s.Trusted() || s.executing || s.Auth.UsersCurrent() {
		return false
	}
	s.Block(func(ctx context.Context) { waited = s.Auth.SyncUsers(ctx) })
	return waited
}

// Login returns the user's account if the password is correct.
func (s *Session) Login(user, password []byte) (a *users.Account, ok bool) {
	if a, ok = s.CheckPassword(user, password); !ok && s.SyncUsers() {
		a, ok = s.CheckPassword(user, password)
	}
	return a, ok
}

// AuthorizeLatest checks a cluster-wide command against the latest users, so that a user whose
// permission was revoked elsewhere cannot change the cluster through a lagging node.
func (s *Session) AuthorizeLatest(args [][]byte) error {
	replayingGroup := s.Group != "" && !s.Users.CaughtUp() // even its only member may not know the home group yet
	if s.Trusted() || s.Auth.UsersCurrent() && !replayingGroup {
		return nil
	}
	if err := awaitLatest(s); err != nil {
		return err
	}
	decl, ok := s.Catalog.Lookup(args)
	if !ok {
		return resp.UnknownCommand(args)
	}
	return s.Reauthorize(decl, args)
}

// awaitLatest waits until this node has applied every acknowledged change.
func awaitLatest(s *Session) error {
	var err error
	s.Block(func(ctx context.Context) { _, err = s.Auth.Cluster.FollowerBarrier(ctx) })
	// A node whose state has diverged cannot run the barrier, so it uses the state that it has
	// applied.
	if _, diverged := errors.AsType[*api.NotLeaderError](err); err != nil && !diverged {
		return err
	}
	return nil
}
