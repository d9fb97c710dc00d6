package session

import (
	"sync/atomic"

	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/internal/pubsub"
	"github.com/raftkv/raftkv/server/users"
)

// A feed is output that a command starts, and that the client then receives without asking. Subscriptions are
// like feeds, but pubsub.Table stores them.
type feed struct {
	grant *auth.Grant
	needs [][][]byte // the command lines that the grant's user must remain allowed to run
}

// feeds holds a session's feeds, each of which is nil while it is off.
type feeds [numFeeds]atomic.Pointer[feed]

// The indexes of feeds.
const (
	monitorFeed = iota
	trackingFeed
	downloadFeed // a file or a replication stream
	numFeeds
)

// beginFeed ties a feed to the current login and command, and to any further command lines, unless the feed is already
// on. The caller must then check the users again, as recheckMessages does.
func (s *Session) beginFeed(kind int, alsoNeeds ...[][]byte) {
	s.feeds[kind].CompareAndSwap(nil, &feed{s.Grant(), append([][][]byte{CloneArgs(s.args)}, alsoNeeds...)})
}

func (s *Session) endFeed(kind int) { s.feeds[kind].Store(nil) }

// EachGrant implements auth.Session.
func (s *Session) EachGrant(visit func(*auth.Grant)) {
	for i := range s.feeds {
		if f := s.feeds[i].Load(); f != nil {
			visit(f.grant)
		}
	}
	s.shared.PubSub.EachSubscription(&s.subscriber, func(_ pubsub.Kind, _ string, owner pubsub.Owner) { visit(owner.(*auth.Grant)) })
}

// EnforceUsers applies the changes to the users so far to the connections that depend on those users. It cancels the
// blocked commands that are no longer allowed, so none of them can consume an element after it returns, and disconnects
// the clients that may not stay.
func (sh *Shared) EnforceUsers() {
	sh.enforceMu.Lock()
	defer sh.enforceMu.Unlock()
	t := sh.Users.Table()
	for _, affected := range sh.Auth.Affected() {
		s := affected.(*Session)
		if w := s.waiter.Current(); w != nil {
			w.Recheck()
		}
		if s.mayStay() {
			continue
		}
		if s.MarkRevoked(); s.Spared() { // ChangeUsers closes the connection after the reply
			sh.PubSub.Leave(&s.subscriber)
			s.stopMonitoring()
		} else {
			s.Kill()
		}
	}
	sh.enforced.Store(t)
}

// ChangeUsers calls change, and enforces the users on this node. If that ends the session itself, the client still gets
// its reply, as in Redis.
func (s *Session) ChangeUsers(change func() error) error {
	sh := s.shared
	err := s.Spare(func() error {
		defer sh.EnforceUsers()
		return change()
	})
	sh.enforceMu.Lock() // wait for any call that has seen the session spared
	defer sh.enforceMu.Unlock()
	if s.Revoked() {
		s.Quit()
	}
	return err
}

// unenforced reports whether the users have changed since EnforceUsers last ran.
func (sh *Shared) unenforced() bool { return !sh.Users.IsCurrent(sh.enforced.Load()) }

// mayStay reports whether the current users allow the connection, and all that it receives without asking. Each feed
// and subscription is checked against the user who began it. It is safe for concurrent use.
func (s *Session) mayStay() bool {
	if s.Subscribed() && s.subscriptionError() != nil {
		return false
	}
	if a, _ := s.Latest(); a == nil && !s.IsGuest() {
		return false
	}
	serving := s.shared.Users.Table().Standing() == users.Serving || s.Port().Mode == Sentinel
	for kind := range s.feeds {
		f := s.feeds[kind].Load()
		if f == nil || f.grant.IsGuest() {
			continue
		}
		isFile := kind == downloadFeed && !s.IsReplica() // the node knew its users when the file began
		if !serving && !isFile || !s.allowsFeed(f) {
			return false
		}
	}
	return s.allowsSubscriptions(serving)
}

func (s *Session) allowsFeed(f *feed) bool {
	a := f.grant.Account()
	if a == nil {
		return false
	}
	for _, args := range f.needs {
		if a.Check(s.shared.Catalog.Find(args), args).Reason != acl.Allowed {
			return false
		}
	}
	return true
}

// allowsSubscriptions checks the permissions after it has unlocked the subscriptions, so that it delays no message.
func (s *Session) allowsSubscriptions(serving bool) bool {
	type subscription struct {
		name    string
		pattern bool
	}
	byGrant := make(map[*auth.Grant][]subscription)
	s.shared.PubSub.EachSubscription(&s.subscriber, func(k pubsub.Kind, name string, owner pubsub.Owner) {
		if g := owner.(*auth.Grant); !g.IsGuest() {
			byGrant[g] = append(byGrant[g], subscription{name, k == pubsub.Pattern})
		}
	})
	for g, list := range byGrant {
		a := g.Account()
		if a == nil || !serving {
			return false
		}
		for _, sub := range list {
			if !a.CanSubscribe(sub.name, sub.pattern) {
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
