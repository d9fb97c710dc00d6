package session

import (
	"context"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/users"
)

// RuleOptions returns the options for the ACL rules that this node receives.
func (sh *Shared) RuleOptions() acl.Options {
	return acl.Options{AllChannels: *sh.Settings.ACLChannels.Load() == "allchannels"}
}

// SyncUsers is like [auth.Authority.SyncUsers] but stops waiting if the client leaves. It does
// nothing inside EXEC, where blocking is not allowed.
func (s *Session) SyncUsers() (waited bool) {
	if s.Trusted() || s.executing || s.shared.Auth.UsersCurrent() {
		return false
	}
	s.Block(func(ctx context.Context) { waited = s.shared.Auth.SyncUsers(ctx) })
	return waited
}

// Login returns the user's account if the password is correct.
func (s *Session) Login(user, password []byte) (a *users.Account, err error) {
	if a, err = s.CheckPassword(user, password); err != nil && s.SyncUsers() {
		a, err = s.CheckPassword(user, password)
	}
	return a, err
}

// AuthorizeLatest checks a cluster-wide command against the latest users, so that a user whose
// permission was revoked elsewhere cannot change the cluster through a lagging node.
func (s *Session) AuthorizeLatest(args [][]byte) error {
	if s.Trusted() {
		return nil
	}
	if err := s.awaitLatest(); err != nil {
		return err
	}
	return s.reauthorizeLine(args)
}

// Author authorizes the current command again, and returns the stamp of the user that allows it.
func (s *Session) Author() (system.Stamp, error) {
	err := s.reauthorizeLine(s.args)
	return s.Stamp(), err
}

func (s *Session) reauthorizeLine(args [][]byte) error {
	decl, ok := s.shared.Catalog.Lookup(args)
	if !ok {
		return resp.UnknownCommand(args)
	}
	return s.Reauthorize(decl, args)
}

// awaitLatest waits until this node has applied every acknowledged change.
func (s *Session) awaitLatest() (err error) {
	if !s.shared.Auth.IsLatest() {
		s.Block(func(ctx context.Context) { err = s.shared.Auth.AwaitLatest(ctx) })
	}
	return err
}
