package console

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

const (
	defaultUser = "default"
	// noSession is the value of sessionHeader before a login.
	noSession     = "none"
	maxLoginBytes = 16 << 10
)

var (
	errLoginRequired = &apiError{http.StatusUnauthorized, "log in first"}
	errSessionEnded  = &apiError{http.StatusUnauthorized, "the session has ended; log in again"}
	errWrongPassword = &apiError{http.StatusUnauthorized, "wrong user name or password, or the user is disabled"}
)

// identity tells the pages who they act as, and on which node.
type identity struct {
	User string `json:"user"`
	Node string `json:"node"`
	// Routes is set if commands reach the keys of all groups.
	Routes bool   `json:"routes,omitempty"`
	Token  string `json:"token,omitempty"` // only in the response to a login
}

// authenticate returns the request's user. A request without a session runs as the default user, if
// that user needs no password.
func (c *Console) authenticate(r *http.Request) (user string, err error) {
	return c.identify(r, c.sessions.use)
}

// identify is authenticate with a choice of how to look up the session.
func (c *Console) identify(r *http.Request, lookup func(token string) (session, bool)) (user string, err error) {
	token := r.Header.Get(sessionHeader)
	if token == noSession {
		switch {
		case !c.Users.Open():
			return "", errLoginRequired
		case c.mayBeRebound(r):
			return "", errUnknownHost
		}
		return defaultUser, nil
	}
	s, ok := lookup(token)
	if !ok {
		return "", errSessionEnded
	}
	if current, _ := c.Users.Fingerprint(s.user); current != s.fingerprint {
		c.sessions.remove(token)
		return "", errSessionEnded
	}
	return s.user, nil
}

func (c *Console) describeSession(r *http.Request) (identity, error) {
	user, err := c.authenticate(r)
	return identity{User: user, Node: c.NodeID, Routes: c.Executor.Routes()}, err
}

func (c *Console) login(r *http.Request) (_ identity, err error) {
	var form struct{ User, Password string }
	if err := readJSON(r, maxLoginBytes, &form); err != nil {
		return identity{}, err
	}
	login := system.Login{User: cmp.Or(form.User, defaultUser), Password: form.Password}
	if c.AuditLogin != nil {
		defer func() { c.AuditLogin("console", login.User, r.RemoteAddr, err == nil) }()
	}
	if _, err := c.Users.Authenticate(r.RemoteAddr, login); errors.Is(err, resp.ErrWrongPass) {
		return identity{}, errWrongPassword
	} else if err != nil {
		return identity{}, &apiError{http.StatusServiceUnavailable, err.Error()}
	}
	fingerprint, passwordless := c.Users.Fingerprint(login.User)
	// Check again, so that an old password cannot obtain a session with the new fingerprint.
	if _, err := c.Users.Authenticate(r.RemoteAddr, login); err != nil || fingerprint == "" {
		return identity{}, errWrongPassword
	}
	if passwordless && c.mayBeRebound(r) {
		return identity{}, errUnknownHost
	}
	return identity{User: login.User, Node: c.NodeID, Routes: c.Executor.Routes(), Token: c.sessions.add(login.User, fingerprint)}, nil
}
