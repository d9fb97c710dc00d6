package server

import (
	"context"
	"fmt"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/acl"
	"github.com/raftkv/raftkv/server/eviction"
	"github.com/raftkv/raftkv/server/session"
)

// What HTTP, other nodes and metrics ask the server.

// NewLocal returns a Local, which runs commands for HTTP.
func (s *Server) NewLocal() *session.Local { return s.shared.NewLocal() }

// RunForwarded runs a command that a client sent to another node, see session.Shared.
func (s *Server) RunForwarded(ctx context.Context, c api.Caller, args [][]byte) ([]byte, error) {
	return s.shared.RunForwarded(ctx, c, args)
}

// Deliver hands published messages to this node's clients, and sets Receivers.
func (s *Server) Deliver(ms []api.Message) { s.shared.Deliver(ms) }

// Listening says whether any client of this node has subscribed to anything.
func (s *Server) Listening() bool { return s.shared.PubSub.Clients() > 0 }

// Authenticate says which login is right, if any. An HTTP token can be read as more than one.
// If none is right, ACL LOG gets the first one's name if there is such a user, else the last
// one's: the first name may be the beginning of a password.
func (s *Server) Authenticate(client string, logins ...system.Login) (user string, ok bool) {
	s.shared.AwaitUsers()
	if user, ok = s.login(logins); !ok && s.shared.LatestUsers(s.shared.Stopping) {
		user, ok = s.login(logins)
	}
	if ok {
		return user, true
	}
	meant := logins[0].User
	if s.shared.Users.Table().Get(meant) == nil {
		meant = logins[len(logins)-1].User
	}
	s.shared.LogDenial(acl.Entry{Reason: acl.DeniedAuth, Object: "HTTP", User: meant, Client: "addr=" + client + " http"})
	return "", false
}

func (s *Server) login(logins []system.Login) (user string, ok bool) {
	for _, l := range logins {
		if _, ok := s.shared.Users.Login([]byte(l.User), []byte(l.Password)); ok {
			return l.User, true
		}
	}
	return "", false
}

// Open says whether clients need no password. They are the default user then.
func (s *Server) Open() bool {
	s.shared.AwaitUsers()
	return s.shared.Users.Table().Default().Open()
}

// Permits says whether a user may run a command line, without running it; the error is
// Redis's.
func (s *Server) Permits(user string, words ...string) error {
	args := make([][]byte, len(words))
	for i, w := range words {
		args[i] = []byte(w)
	}
	err := s.shared.Permits(user, args)
	if err != nil && s.shared.LatestUsers(s.shared.Stopping) {
		err = s.shared.Permits(user, args)
	}
	return err
}

// Connections returns how many clients are connected now, and how many were
// accepted and refused since the start.
func (s *Server) Connections() (open, accepted, rejected int64) {
	return int64(s.shared.Clients.Len()), s.shared.Stats.Connections.Load(), s.shared.Stats.Rejected.Load()
}

// DescribeClient identifies a connection for the log: its id, and its address, name and user if it is
// still open.
func (s *Server) DescribeClient(id int64) string {
	c, ok := s.shared.Clients.Get(id)
	if !ok {
		return fmt.Sprintf("id=%d (HTTP, or disconnected)", id)
	}
	user := ""
	if account := c.Client.Account(); account != nil {
		user = account.Name
	}
	return fmt.Sprintf("id=%d addr=%s name=%s user=%s", id, c.Addr(), c.Name(), user)
}

// Calls calls fn for each command that was ever run, with its lower-case name and
// how often, since the start. Subcommands count for their container.
func (s *Server) Calls(fn func(name string, calls int64)) { s.shared.Stats.Calls(fn) }

// Commands returns the declarations of all commands, those of data included,
// ordered by name. The caller must not change them.
func (s *Server) Commands() []spec.Command { return s.shared.Catalog.All }

// Evictor chooses the keys that make room for others.
func (s *Server) Evictor() *eviction.Evictor { return s.shared.Evictor }
