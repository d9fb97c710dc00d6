package server

import (
	"context"
	"fmt"
	"net"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/secret"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/observe/events"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/users"
)

// This file is the API that the HTTP server, peer connections and metrics use.

// NewLocal returns an executor for commands that arrive over HTTP.
func (s *Server) NewLocal() *session.Local { return s.shared.NewLocal() }

// RunForwarded runs a command forwarded by another node; see [session.Shared.RunForwarded].
func (s *Server) RunForwarded(ctx context.Context, c api.Caller, args [][]byte) ([]byte, error) {
	return s.shared.RunForwarded(ctx, c, args)
}

// Deliver sends published messages to this node's subscribers and sets each message's Receivers.
func (s *Server) Deliver(ms []api.Message) { s.shared.Deliver(ms) }

// HasSubscribers reports whether a published message could reach a client of this node.
func (s *Server) HasSubscribers() bool { return s.shared.PubSub.Listening() || s.shared.HasFollowers() }

// Subscriptions returns the number of this node's clients that subscribe to a channel by its name.
func (s *Server) Subscriptions(shard bool, channel []byte) int {
	return s.shared.PubSub.ReceiversByName(shard, channel)
}

// EachPattern calls visit with each of this node's patterns and its number of clients. visit must not block.
func (s *Server) EachPattern(visit func(pattern string, clients int)) {
	s.shared.PubSub.EachPattern(visit)
}

// HandOverFeeds asks the other groups to get this group's notifications and shard messages from another node, and waits
// until they do. Call it before Shutdown, so that their subscribers miss nothing.
func (s *Server) HandOverFeeds(ctx context.Context) { s.shared.HandOverFeeds(ctx) }

// WatchSubscriptions reports this node's subscriptions, and every change to them, to w until stop is called.
func (s *Server) WatchSubscriptions(w api.SubscriptionWatcher) (stop func()) {
	return s.shared.WatchSubscriptions(w)
}

// MessageQueueLimit returns the size limit of a queue of pub/sub messages, in bytes. All subscriptions in the queue
// share that limit.
func (s *Server) MessageQueueLimit() int { return s.shared.MessageQueueLimit() }

// ReportGap disconnects the subscribers that have missed published messages.
func (s *Server) ReportGap(gap api.Gap) { s.shared.ReportGap(gap) }

// ReportRestore disconnects the subscribers that have missed keyspace notifications because of a snapshot.
func (s *Server) ReportRestore() { s.shared.ReportRestore() }

// SetDiskStuck records whether the disk is stuck. When it becomes stuck, the server disconnects all clients, and
// refuses data commands until it recovers; see [session.Shared.SetDiskStuck].
func (s *Server) SetDiskStuck(stuck bool) { s.shared.SetDiskStuck(stuck) }

// Authenticate tries each login in turn and returns the name of the first user that authenticates.
// There can be several logins because an HTTP token may be either "user:password" or a bare
// password. If all fail, ACL LOG records the first login's user name if that user exists. Otherwise
// it records the last login's, because the first name may really be part of a password.
//
// The error is resp.ErrWrongPass, or one that clients retry if the node does not know its cluster's users.
func (s *Server) Authenticate(client string, logins ...system.Login) (string, error) {
	s.shared.AwaitUsers()
	user, err := s.login(logins)
	if err != nil && s.shared.Auth.SyncUsers(s.shared.Stopping) {
		user, err = s.login(logins)
	}
	if err == nil {
		return user, nil
	}
	name := logins[0].User
	if s.shared.Users.Table().Get(name) == nil {
		name = logins[len(logins)-1].User
	}
	s.shared.Auth.LogDenial(acl.Entry{Reason: acl.DeniedAuth, Object: "HTTP", User: name, Client: "addr=" + client + " http"})
	return "", err
}

func (s *Server) login(logins []system.Login) (user string, err error) {
	t := s.shared.Users.Table()
	for _, l := range logins {
		if _, ok := t.Login([]byte(l.User), []byte(l.Password)); ok {
			return l.User, nil
		}
	}
	return "", auth.LoginError(t)
}

// AuditLogin records a login with a password over HTTP.
func (s *Server) AuditLogin(method, user, client string, ok bool) {
	s.shared.Auth.AuditLogin(method, user, client, ok)
}

// CertificateUser returns the enabled user that the client certificate of nc names, or "". first is set for the first call
// about a connection, which records a failure. The error means that the node does not know its cluster's users.
func (s *Server) CertificateUser(nc net.Conn, first bool) (user string, err error) {
	sh := s.shared
	c := auth.ReadCertificate(nc, *sh.Settings.CertificateUser.Load())
	if c == nil || sh.Auth.IsMemberCertificate(c) {
		return "", nil
	}
	sh.AwaitUsers()
	if t := sh.Users.Table(); first && (t.Standing() == users.Unknown || auth.CertificateAccount(t, c.Names) == nil) {
		sh.Auth.SyncUsers(sh.Stopping)
	}
	t := sh.Users.Table()
	if t.Standing() == users.Unknown {
		return "", auth.StandingError(t)
	}
	if sh.Auth.IsMemberCertificate(c) { // a joining node has just learned the members
		return "", nil
	}
	if a := auth.CertificateAccount(t, c.Names); a != nil {
		return a.Name, nil
	}
	if client := nc.RemoteAddr().String(); first {
		sh.Auth.RejectCertificate(c.Names, client, "addr="+client+" http")
	}
	return "", nil
}

// Open reports whether clients may act as the default user without a password.
func (s *Server) Open() bool {
	s.shared.AwaitUsers()
	return s.shared.Users.Table().Default().Open()
}

// RequiresLogin reports whether the node's configuration gives the default user a password.
func (s *Server) RequiresLogin() bool { return !s.shared.Users.OwnDefault().Open() }

// Logins reports who may add nodes to the cluster. It must not be called before Configure.
func (s *Server) Logins() secret.Logins {
	join, _ := s.shared.Catalog.ByName([]byte("RAFT.JOIN"))
	return s.shared.Users.Table().Logins(join)
}

// CheckStanding returns the error that clients get if the node does not know its cluster's users, or if its group was
// removed or replaced. If the users are unknown, it first tries to confirm them, as a client's command would. It
// returns nil for a group that is waiting to be added to the cluster.
func (s *Server) CheckStanding(ctx context.Context) error {
	if s.shared.Users.Table().Standing() == users.Unknown {
		_ = s.shared.Auth.Confirm(ctx) // after a failure, the standing remains Unknown
	}
	if t := s.shared.Users.Table(); t.Standing() == users.Unknown || t.Standing() == users.Retired {
		return auth.StandingError(t)
	}
	return nil
}

// Permits returns Redis's permission error if user may not run the command line, and its error for an unknown command
// if rename-command hides the command. It does not run the command.
func (s *Server) Permits(user string, words ...string) error {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	if s.shared.Catalog.Renames.Hides(strings.ToUpper(words[0])) {
		return resp.UnknownCommand(args[:1])
	}
	err := s.shared.Auth.Check(user, args)
	if err != nil && s.shared.Auth.SyncUsers(s.shared.Stopping) {
		err = s.shared.Auth.Check(user, args)
	}
	return err
}

// Author waits until this node has every acknowledged change to the users, and returns a context for a request of
// user that affects other nodes. The caller must authorize the request afterwards.
func (s *Server) Author(ctx context.Context, user string) (context.Context, error) {
	if err := s.shared.Auth.AwaitLatest(ctx); err != nil {
		return nil, err
	}
	a := s.shared.Users.Table().Get(user)
	if a == nil {
		return nil, auth.ErrUserDeleted
	}
	stamp := a.Stamp()
	stamp.Address = events.Address(ctx, "")
	return api.WithAuthor(ctx, stamp), nil
}

// Connections returns the number of open client connections, and the totals accepted and rejected
// since startup.
func (s *Server) Connections() (open, accepted, rejected int64) {
	return int64(s.shared.Clients.Len()), s.shared.Stats.Connections.Load(), s.shared.Stats.Rejected.Load()
}

// DescribeClient identifies a connection in the log by its ID and, if it is still open, its
// address, name and user.
func (s *Server) DescribeClient(id int64) string {
	c, ok := s.shared.Clients.Get(id)
	if !ok {
		return fmt.Sprintf("id=%d (HTTP, or disconnected)", id)
	}
	user := ""
	if account := c.Account(); account != nil {
		user = account.Name
	}
	return fmt.Sprintf("id=%d addr=%s name=%s user=%s", id, c.Addr(), c.Name(), user)
}

// Calls calls fn with the lower-case name and call count of every command run since startup. A
// subcommand, such as CLIENT LIST, is counted under its parent command.
func (s *Server) Calls(fn func(name string, calls int64)) { s.shared.Stats.Calls(fn) }

// Commands returns the declarations of all session and data commands, sorted by name. The caller
// must not modify them.
func (s *Server) Commands() []spec.Command { return s.shared.Catalog.All }

// Evictor returns the evictor that picks keys to evict at maxmemory.
func (s *Server) Evictor() *eviction.Evictor { return s.shared.Evictor }
