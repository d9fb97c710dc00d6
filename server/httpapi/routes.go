package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/server/httpapi/upstash"
	"github.com/raftkv/raftkv/server/internal/browser"
)

type route struct {
	path    string
	methods []string
	handle  http.HandlerFunc
	// public routes need no authentication, because probes send no credentials. They are not audited.
	public bool
	// linkable routes may be requested by a page of another origin, such as a dashboard that links to them. They change
	// nothing, and their status reveals nothing about keys. Public routes are linkable too.
	linkable bool
	audit    auditing
}

// crossOriginText is the error for a request that a page of another origin may have sent.
const crossOriginText = "web pages from another origin may not use this path, and this request may come from one; " +
	"use a client such as curl, or send the header Authorization: Bearer"

// makeRoutes returns all routes except /key/{key} and those for commands.
func (s *Server) makeRoutes() []route {
	read, change := []string{http.MethodGet, http.MethodHead}, []string{http.MethodPost}
	return []route{
		{path: "/join", methods: change, handle: s.requireLatest(s.join, "RAFT.JOIN", "id", "address"), audit: recordedByHandler},
		{path: "/leave", methods: change, handle: s.requireLatest(s.leave, "RAFT.LEAVE"), audit: recordedByHandler},
		{path: "/status", methods: read, handle: s.require(s.status, "RAFT.STATUS"), linkable: true, audit: notRecorded},
		{path: "/backup", methods: read[:1], handle: s.requireLatest(s.require(s.backup, "SYNC"), "RAFT.BACKUP")},
		{path: "/changes", methods: []string{http.MethodGet}, handle: s.changes},
		{path: "/healthz", methods: read, handle: s.health, public: true},
		{path: "/readyz", methods: read, handle: s.ready, public: true},
		{path: "/safe-to-stop", methods: read, handle: s.safeToStop, public: true},
		{path: "/metrics", methods: read, handle: s.require(s.metrics, "INFO"), linkable: true, audit: notRecorded},
	}
}

func (s *Server) metrics(w http.ResponseWriter, r *http.Request) { s.Metrics.ServeHTTP(w, r) }

// dispatch authenticates and routes a request. It avoids http.ServeMux, which would clean keys such
// as "a//b" and "..".
func (s *Server) dispatch(w http.ResponseWriter, r *http.Request) {
	path := r.URL.Path
	i := slices.IndexFunc(s.routes, func(to route) bool { return to.path == path })
	if i >= 0 && s.routes[i].public {
		s.routes[i].serve(w, r)
		return
	}
	if (i < 0 || !s.routes[i].linkable) && browser.MayBeCrossOrigin(r) {
		writeError(w, http.StatusForbidden, crossOriginText)
		return
	}
	if s.Denies(r.RemoteAddr) {
		writeError(w, http.StatusForbidden, protectedModeText)
		return
	}
	c, err := s.authenticate(r)
	if s.AuditLog != nil && (err == nil || c.method != "") { // a password that was tried is always recorded
		s.auditLogin(r, c)
	}
	if err != nil {
		s.fail(w, err)
		return
	}
	if !c.ok {
		w.Header().Set("WWW-Authenticate", `Basic realm="raftkv"`)
		writeError(w, http.StatusUnauthorized, "user and password are required: send them as Basic (without a user name: \"default\"), or as Bearer user:password or Bearer password")
		return
	}
	r = s.withUser(r, c.user)
	if key, ok := strings.CutPrefix(path, "/key/"); ok {
		s.key(w, r, key)
		return
	}
	if s.Commands != nil && upstash.Handles(r) {
		s.commands(w, r)
		return
	}
	if i < 0 {
		writeError(w, http.StatusNotFound, "no such path: the paths are "+s.paths())
		return
	}
	if to := &s.routes[i]; to.audit == recorded && s.AuditLog != nil && slices.Contains(to.methods, r.Method) {
		s.serveRecorded(to, w, r)
	} else {
		to.serve(w, r)
	}
}

// serve calls the handler if the route allows the request's method.
func (to *route) serve(w http.ResponseWriter, r *http.Request) {
	if !slices.Contains(to.methods, r.Method) {
		rejectMethod(w, r, to.methods...)
		return
	}
	to.handle(w, r)
}

// paths lists the valid paths for a 404 response.
func (s *Server) paths() string {
	text, last := "/key/{key}", len(s.routes)-1
	for _, to := range s.routes[:last] {
		text += ", " + to.path
	}
	if text += " and " + s.routes[last].path; s.Console != nil {
		text += "; a browser gets the console at /"
	}
	if s.Commands != nil {
		text += "; commands are posted to " + upstash.Paths
	}
	return text
}
