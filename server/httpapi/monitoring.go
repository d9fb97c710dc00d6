package httpapi

import (
	"context"
	"net"
	"net/http"
	"slices"
	"strings"
)

// monitoringPaths are the routes of the monitoring listener. None shows keys or changes anything.
var monitoringPaths = []string{"/healthz", "/readyz", "/safe-to-stop", "/metrics"}

// maxMonitoringConns limits the monitoring listener's connections. It is small enough to fit in the
// file descriptors that a node keeps back from clients.
const maxMonitoringConns = 32

// ServeMonitoring is like Serve, but serves only metrics and probes. They need the same credentials
// as on the main listener. Shutdown closes the connections at once.
func (s *Server) ServeMonitoring(ln net.Listener) error {
	o := s.Options
	o.MaxConnections = maxMonitoringConns
	m := New(o)
	all := m.handler
	m.handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !slices.Contains(monitoringPaths, r.URL.Path) {
			writeError(w, http.StatusNotFound, "no such path: this port serves only "+strings.Join(monitoringPaths, ", "))
			return
		}
		all.ServeHTTP(w, r)
	})
	m.http.ReadTimeout = headerTimeout // these requests have no body to wait for
	defer context.AfterFunc(s.stopping, func() { m.http.Close() })()
	return m.Serve(ln)
}
