package httpapi

import (
	"net"
	"net/http"
	"sync/atomic"

	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/observe/auditlog"
)

// connLogins is what a connection remembers about its requests' credentials, so that it logs in only once in the audit log.
type connLogins struct {
	certificateSeen atomic.Bool
	last            atomic.Pointer[credentials]
}

// credentials is the result of authenticating a request.
type credentials struct {
	// method is "http" for a password, "certificate", or empty if the request has no credentials.
	method string
	user   string // if ok is false, the name that the client gave
	ok     bool
}

func (a *jsonErrorConn) client() (net.Conn, *connLogins) {
	return a.Conn.(*conn.HTTPConn).Conn, &a.logins
}

// connOf returns the connection that the listener accepted for r, which may be nil.
func connOf(r *http.Request) (net.Conn, *connLogins) {
	if c, ok := r.Context().Value(connKey{}).(interface {
		client() (net.Conn, *connLogins)
	}); ok {
		return c.client()
	}
	return nil, new(connLogins)
}

// authenticateWithoutPassword returns the user that the client certificate names, or else the default user.
func (s *Server) authenticateWithoutPassword(r *http.Request) (credentials, error) {
	if nc, logins := connOf(r); s.CertificateUser != nil {
		user, err := s.CertificateUser(nc, !logins.certificateSeen.Load())
		if err != nil {
			return credentials{}, err
		}
		if logins.certificateSeen.Store(true); user != "" {
			return credentials{"certificate", user, true}, nil
		}
	}
	return credentials{user: defaultUser, ok: s.Users.Open()}, nil
}

// auditLogin records a wrong password, and any other result that differs from the connection's last.
func (s *Server) auditLogin(r *http.Request, c credentials) {
	_, logins := connOf(r)
	last := logins.last.Swap(&c)
	switch {
	case c.method != "" && !c.ok:
		s.AuditLogin(c.method, c.user, r.RemoteAddr, false)
	case last != nil && *last == c:
	case c.method != "":
		s.AuditLog.Login(c.method, c.user, r.RemoteAddr)
	case !c.ok:
		s.AuditLog.Denied(auditlog.Denial{Address: r.RemoteAddr, Reason: "login", Context: "http"})
	}
}
