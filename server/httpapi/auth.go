package httpapi

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/observe/auditlog"
)

// Users checks passwords and permissions. *server.Server implements it.
type Users interface {
	// Open reports whether the default user needs no password.
	Open() bool
	// Authenticate tries each login in turn and returns the user of the first that is valid.
	// Callers pass several logins when the credentials can be parsed in more than one way. client
	// is the remote address, for ACL LOG. All failures take the same time. The error is
	// resp.ErrWrongPass, unless the node cannot check passwords yet.
	Authenticate(client string, logins ...system.Login) (user string, err error)
	// Permits returns nil if user may run the command, or else the Redis error. No user may run a command that
	// rename-command has renamed or disabled.
	Permits(user string, words ...string) error
	// Author waits until the node has the latest users, and returns a context for a request of user that affects
	// other nodes.
	Author(ctx context.Context, user string) (context.Context, error)
}

// protectedModeText is the error for remote clients in protected mode.
const protectedModeText = "this node is in protected mode: no password is set, so it serves only clients on its own machine; " +
	"on that machine, set a password with CONFIG SET requirepass, or allow other machines with CONFIG SET protected-mode no; or start the node with --requirepass or --protected-mode no"

const defaultUser = "default"

type userKey struct{}

// userOf returns the user of an authenticated request.
func userOf(r *http.Request) string {
	user, _ := r.Context().Value(userKey{}).(string)
	return user
}

// withUser returns r as a request that user has authenticated.
func (s *Server) withUser(r *http.Request, user string) *http.Request {
	return r.WithContext(api.WithLoginCheck(context.WithValue(r.Context(), userKey{}, user), func() bool {
		again, _ := s.authenticate(r) // not ok after an error
		return again.ok && again.user == user
	}))
}

// authenticate checks the request's password, or else its client certificate. A request with neither runs as the default
// user, if that user needs no password.
func (s *Server) authenticate(r *http.Request) (credentials, error) {
	logins := loginsOf(r)
	if logins == nil {
		return s.authenticateWithoutPassword(r)
	}
	user, err := s.Users.Authenticate(r.RemoteAddr, logins...)
	c := credentials{"http", cmp.Or(user, logins[0].User), err == nil}
	if errors.Is(err, resp.ErrWrongPass) {
		return c, nil
	}
	return c, err
}

// loginsOf returns the possible meanings of the Authorization header.
func loginsOf(r *http.Request) []system.Login {
	if user, pass, ok := r.BasicAuth(); ok {
		return []system.Login{{User: cmp.Or(user, defaultUser), Password: pass}}
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return nil
	}
	// A token with a colon is either user:password or the default user's password.
	logins := []system.Login{{User: defaultUser, Password: token}}
	if user, pass, both := strings.Cut(token, ":"); both {
		logins = slices.Insert(logins, 0, system.Login{User: user, Password: pass})
	}
	return logins
}

// require wraps h with a permission check for the equivalent Redis command.
func (s *Server) require(h http.HandlerFunc, words ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := s.Users.Permits(userOf(r), words...); err != nil {
			if strings.HasPrefix(err.Error(), "NOPERM") {
				s.AuditLog.Denied(auditlog.Denial{User: userOf(r), Address: r.RemoteAddr, Reason: "command", Object: strings.ToLower(words[0]), Context: "http"})
			}
			s.fail(w, err)
			return
		}
		h(w, r)
	}
}

// requireLatest is like require, for requests that affect other nodes. A follower or new leader may
// have a stale ACL, so it checks again after a read barrier.
func (s *Server) requireLatest(h http.HandlerFunc, words ...string) http.HandlerFunc {
	again := s.require(h, words...)
	return s.require(func(w http.ResponseWriter, r *http.Request) {
		switch ctx, err := s.Users.Author(r.Context(), userOf(r)); {
		case err != nil:
			s.writeMemberError(w, err)
		case !api.LoginCheck(ctx)():
			s.fail(w, resp.ErrNoAuth)
		default:
			again(w, r.WithContext(ctx))
		}
	}, words...)
}
