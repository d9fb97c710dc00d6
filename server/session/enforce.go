package session

import (
	"bytes"

	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/users"
)

// EnforceUsers applies the changes to the users so far to the connections of those users. It cancels the blocked
// commands that are no longer allowed, so none of them can consume an element after it returns, and disconnects the
// clients that may not stay.
func (sh *Shared) EnforceUsers() {
	sh.enforceMu.Lock()
	defer sh.enforceMu.Unlock()
	for _, affected := range sh.Auth.Affected() {
		s := affected.(*Session)
		if w := s.waiter.Current(); w != nil {
			w.Recheck()
		}
		if !s.mayStay() && (!s.Spared() || s.awaitsMessages()) {
			s.Kill()
		}
	}
}

// mayStay reports whether the current users allow the connection, and all that it receives without asking. It is
// safe for concurrent use.
func (s *Session) mayStay() bool {
	if s.Subscribed() && s.subscriptionError() != nil {
		return false
	}
	if s.IsGuest() {
		return true
	}
	a, loggedIn := s.Latest()
	if a == nil {
		return false
	}
	serving := s.shared.Users.Table().Standing() == users.Serving
	if loggedIn && serving && a.All() {
		return true
	}
	_, tracks := s.shared.Tracking.Info(s.ID())
	if !tracks && !s.awaitsMessages() && !s.Replicating.Load() {
		return true
	}
	if !loggedIn || !serving && s.Port().Mode != Sentinel {
		return false
	}
	denies := func(line string) bool {
		args := bytes.Fields([]byte(line))
		return a.Check(s.shared.Catalog.Find(args), args).Reason != acl.Allowed
	}
	if s.Monitoring.Load() && denies("MONITOR") || tracks && denies("CLIENT TRACKING ON") {
		return false
	}
	for _, k := range []pubsub.Kind{pubsub.Channel, pubsub.Pattern, pubsub.Shard} {
		for _, name := range s.SubscribedTo(k) {
			if !a.CanSubscribe(name, k == pubsub.Pattern) {
				return false
			}
		}
	}
	return true
}

// noPermissions allows nothing.
var noPermissions = new(permission.Permissions)

// Permissions implements tracking.Conn. It follows the current users even while the client is idle, and is safe for
// concurrent use.
func (s *Session) Permissions() *permission.Permissions {
	if a, loggedIn := s.Latest(); loggedIn && !s.IsGuest() {
		return a.Permissions()
	}
	return noPermissions
}

// recheckMessages follows a command that has made the client receive messages. EnforceUsers may have run between
// its authorization and now.
func (s *Session) recheckMessages() {
	if s.usersChanged() && !s.mayStay() {
		s.Quit()
	}
}

// usersChanged reports whether the current command must be authorized again.
func (s *Session) usersChanged() bool {
	return !s.Trusted() && !s.shared.Users.IsCurrent(s.batch.AuthorizedBy)
}
