package server

import (
	"slices"
	"time"

	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/server/users"
)

// catchUpInterval is the delay between attempts to catch up with the log.
const catchUpInterval = 200 * time.Millisecond

// watchUsers waits for the state machine to catch up with the Raft log. Then, until shutdown, it
// enforces ACL changes on open connections and keeps the users file up to date. previous holds the
// users that the first clients log in with.
func (s *Server) watchUsers(previous *users.Table) {
	for settled := false; ; {
		if !settled {
			if _, err := s.shared.Replicator.FollowerBarrier(s.shared.Stopping); err == nil {
				settled = true
				s.shared.Users.MarkCaughtUp()
				s.background(s.proposeInitialSettings)
			} else if !s.sleep(catchUpInterval) {
				return
			}
		}
		if settled {
			select {
			case <-s.shared.Users.Changed():
			case <-s.shared.Stopping.Done():
				return
			}
		}
		t := s.shared.Users.Table()
		if previous.Revision() == 0 && t.Revision() > 0 && !fsm.Shards(s.shared.Machine).IsHome() {
			s.killEarlyClients(previous, t)
		}
		previous = t
		s.killDeletedUsers(t)
		s.killDeniedSubscribers(t)
		s.shared.RecheckBlocked()
		if settled {
			s.shared.Users.Persist(t)
		}
	}
}

// killEarlyClients disconnects the clients that may have logged in to a new group without the cluster's password.
func (s *Server) killEarlyClients(configured, copied *users.Table) {
	for _, client := range s.shared.Clients.All() {
		name := client.Account().Name
		if old, now := configured.Get(name), copied.Get(name); old != nil && now != nil && !slices.Equal(old.Rules(), now.Rules()) {
			client.Kill()
		}
	}
}

// killDeletedUsers disconnects clients whose user is not in t. It also checks the latest table,
// because a client may have authenticated as a user created after t.
func (s *Server) killDeletedUsers(t *users.Table) {
	for _, client := range s.shared.Clients.All() {
		a := client.Account()
		if !a.Same(t.Get(a.Name)) && !a.Same(s.shared.Users.Table().Get(a.Name)) && !client.Spared() {
			client.Kill()
		}
	}
}

// killDeniedSubscribers disconnects clients subscribed to channels that their user may no longer
// access, as Redis does.
func (s *Server) killDeniedSubscribers(t *users.Table) {
	if s.shared.PubSub.Clients() == 0 {
		return
	}
	for _, client := range s.shared.Clients.All() {
		if !client.SubscriptionsAllowed(t) {
			client.Kill()
		}
	}
}
