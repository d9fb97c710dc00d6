package httpapi

import (
	"errors"
	"net/http"
)

// auditing is how a route appears in the audit log. A route is recorded unless it declares otherwise.
type auditing uint8

const (
	recorded          auditing = iota // before the first byte of the response, and at its end
	recordedByHandler                 // the handler knows more about the outcome than the status shows
	notRecorded                       // the route neither changes anything nor copies data
)

var errRequestFailed = errors.New("the request failed")

// serveRecorded serves a request, and records it under its method and path.
func (s *Server) serveRecorded(to *route, w http.ResponseWriter, r *http.Request) {
	user, command, err := userOf(r), r.Method+" "+to.path, errRequestFailed
	out := &statusWriter{ResponseWriter: w, onSuccess: func() { s.AuditLog.Started(user, r.RemoteAddr, command) }}
	defer func() { s.AuditLog.Request(user, r.RemoteAddr, command, err) }() // a download fails by panicking
	if to.serve(out, r); out.status < http.StatusMultipleChoices {
		err = nil
	}
}

// statusWriter calls onSuccess before a successful response begins.
type statusWriter struct {
	http.ResponseWriter
	onSuccess func()
	status    int // 0 until the response begins
}

func (w *statusWriter) WriteHeader(status int) {
	w.begin(status)
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusWriter) Write(b []byte) (int, error) {
	w.begin(http.StatusOK)
	return w.ResponseWriter.Write(b)
}

// Unwrap serves http.ResponseController.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *statusWriter) begin(status int) {
	if w.status != 0 {
		return
	}
	if w.status = status; status < http.StatusMultipleChoices {
		w.onSuccess()
	}
}
