// Package console serves the web console: static pages, a login, and endpoints that run commands and
// subscribe as the logged-in ACL user. The pages get all their data from commands, so the package knows
// nothing about keys or Raft, and makes no permission decisions of its own. See DESIGN.md.
package console

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// Users checks passwords. *server.Server implements it.
type Users interface {
	// Open reports whether the default user needs no password.
	Open() bool
	// Authenticate returns the user of the first valid login. client is the remote address. The
	// error is resp.ErrWrongPass, unless the node cannot check passwords yet.
	Authenticate(client string, logins ...system.Login) (user string, err error)
	// Fingerprint returns a value that changes with the user's passwords and rules, and is empty if
	// there is no such user. passwordless reports whether the user accepts any password.
	Fingerprint(user string) (fingerprint string, passwordless bool)
}

// Executor runs commands. *session.Local implements it.
type Executor interface {
	// Lookup returns the declaration of a command line, or nil.
	Lookup(args [][]byte) *spec.Command
	// Pipeline runs commands as user in database db, and returns one reply for each.
	Pipeline(ctx context.Context, user string, db int, commands [][][]byte) ([]resp.Value, error)
	// Subscribe runs SUBSCRIBE and PSUBSCRIBE commands as user, and returns a RESP3 stream of their replies and the messages.
	Subscribe(ctx context.Context, user string, commands [][][]byte) (io.ReadCloser, error)
	// Routes reports whether Pipeline serves the keys of all groups.
	Routes() bool
}

// Options configures a Console. Every field except AuditLogin, Hosts and Secure is required.
type Options struct {
	NodeID   string
	Users    Users
	Executor Executor
	// AuditLogin records an attempt to log in.
	AuditLogin func(method, user, client string, ok bool)
	// Denies reports whether protected mode rejects the client with the given host:port address.
	Denies func(client string) bool
	// Advertised is the node's advertised HTTP address, and Hosts lists its other DNS names.
	Advertised string
	Hosts      []string
	// Secure means that the HTTP listener uses TLS.
	Secure bool
}

// A Console is the web console of one node. It is safe for concurrent use.
type Console struct {
	Options
	sessions sessions
	streams  chan struct{} // holds one element for each subscribe request in flight
}

// New returns a Console.
func New(o Options) *Console {
	return &Console{Options: o, sessions: sessions{now: time.Now}, streams: make(chan struct{}, maxStreams)}
}

const (
	assetPrefix = "/console/"
	apiPrefix   = assetPrefix + "api/"

	contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"
)

// Wrap returns a handler that serves the console and passes all other requests to api. That includes
// the clients that protected mode rejects, so api must reject them.
func (c *Console) Wrap(api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path := r.URL.Path
		if path == "/" {
			w.Header().Add("Vary", "Accept")
		}
		ours := strings.HasPrefix(path, assetPrefix) || path == "/" && wantsPage(r)
		switch {
		case ours && !c.Denies(r.RemoteAddr):
			c.serve(w, r)
		case c.rejectsAPIRequest(r):
			writeError(w, errUnknownHost)
		default:
			api.ServeHTTP(w, r)
		}
	})
}

func wantsPage(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && strings.Contains(r.Header.Get("Accept"), "text/html")
}

func (c *Console) serve(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	endpoint, isAPI := strings.CutPrefix(r.URL.Path, apiPrefix)
	if !isAPI {
		serveAsset(w, r)
		return
	}
	if result, err := c.call(endpoint, w, r); err != nil {
		writeError(w, err)
	} else if result != nil {
		writeJSON(w, http.StatusOK, result)
	}
}

// call runs an API endpoint. All of them use POST, so that browsers always send an Origin header. The
// result is nil if the endpoint has written its own response.
func (c *Console) call(endpoint string, w http.ResponseWriter, r *http.Request) (any, error) {
	if r.Method != http.MethodPost {
		return nil, &apiError{http.StatusMethodNotAllowed, "use POST"}
	}
	if !sameOrigin(r) {
		return nil, errCrossOrigin
	}
	if handle := endpoints[endpoint]; handle != nil {
		return handle(c, w, r)
	}
	return nil, &apiError{http.StatusNotFound, "no such path; the endpoints are " + apiPrefix + strings.Join(slices.Sorted(maps.Keys(endpoints)), ", "+apiPrefix)}
}

// endpoints holds the handlers below apiPrefix. Each handler authenticates its own requests.
var endpoints = map[string]func(*Console, http.ResponseWriter, *http.Request) (any, error){
	"session":   func(c *Console, _ http.ResponseWriter, r *http.Request) (any, error) { return c.describeSession(r) },
	"login":     func(c *Console, _ http.ResponseWriter, r *http.Request) (any, error) { return c.login(r) },
	"run":       func(c *Console, _ http.ResponseWriter, r *http.Request) (any, error) { return c.run(r) },
	"subscribe": func(c *Console, w http.ResponseWriter, r *http.Request) (any, error) { return nil, c.subscribe(w, r) },
	"logout": func(c *Console, _ http.ResponseWriter, r *http.Request) (any, error) {
		c.sessions.remove(r.Header.Get(sessionHeader))
		return struct{}{}, nil
	},
}

// An apiError is an error with an HTTP status.
type apiError struct {
	status int
	text   string
}

func (e *apiError) Error() string { return e.text }

var errNotFound = &apiError{http.StatusNotFound, "no such path; the console is at /"}

// readJSON decodes a request body of at most limit bytes.
func readJSON(r *http.Request, limit int64, v any) error {
	err := json.NewDecoder(http.MaxBytesReader(nil, r.Body, limit)).Decode(v)
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return &apiError{http.StatusRequestEntityTooLarge, "the request is too large for the console"}
	}
	if err != nil {
		return &apiError{http.StatusBadRequest, "cannot read the request: " + err.Error()}
	}
	return nil
}

// writeError never sets WWW-Authenticate, which would make the browser prompt for a password.
func writeError(w http.ResponseWriter, err error) {
	status := http.StatusInternalServerError
	if e, ok := errors.AsType[*apiError](err); ok {
		status = e.status
	}
	writeJSON(w, status, map[string]string{"error": err.Error()})
}

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v) // fails only if the client is gone
}
