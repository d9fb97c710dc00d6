package httpapi

import "net/http"

// NewMaintenanceServer returns the HTTP server of a process that does not start its node. The process is alive, never
// ready, and safe to stop.
func NewMaintenanceServer() *http.Server {
	handler := func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/healthz":
			writeJSON(w, http.StatusOK, healthJSON{"ok"})
		case "/safe-to-stop":
			writeJSON(w, http.StatusOK, healthJSON{"safe"})
		default:
			unavailable(w, "not ready: this node is in maintenance")
		}
	}
	return &http.Server{Handler: http.HandlerFunc(handler), ReadTimeout: headerTimeout, WriteTimeout: headerTimeout, MaxHeaderBytes: maxHeaderBytes}
}
