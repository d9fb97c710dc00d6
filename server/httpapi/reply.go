package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

// isMoved reports whether err redirects the client to another node.
func isMoved(err error) bool {
	var moved *api.NotLeaderError
	var e resp.Error
	return errors.As(err, &moved) || errors.As(err, &e) && strings.HasPrefix(string(e), "MOVED ")
}

// isCommandTooLarge reports whether err means that the command was too large for the log.
func isCommandTooLarge(err error) bool {
	var e resp.Error
	return errors.Is(err, api.ErrTooLarge) ||
		errors.As(err, &e) && (e == resp.ErrStringTooLong || strings.Contains(string(e), api.ErrTooLarge.Error()))
}

// redirect sends the client to the same key on a leader. Status 307 preserves the method and
// body, so curl -L works.
func (s *Server) redirect(w http.ResponseWriter, leader system.Member, key, reason string) {
	if leader.HTTP == "" {
		unavailable(w, "the leader is "+leader.ID+", but its HTTP address is not known yet; try again")
		return
	}
	scheme := "http"
	if s.Secure {
		scheme = "https"
	}
	to := scheme + "://" + leader.HTTP + keyPath(key)
	w.Header().Set("Location", to)
	writeJSON(w, http.StatusTemporaryRedirect, struct {
		Error  string `json:"error"`
		Leader string `json:"leader"`
		URL    string `json:"url"`
	}{reason + "; follow the redirect to " + leader.ID, leader.ID, to})
}

// unavailable responds with 503: the request had no effect and can be retried.
func unavailable(w http.ResponseWriter, text string) {
	w.Header().Set("Retry-After", "1")
	writeError(w, http.StatusServiceUnavailable, text)
}

// fail responds to any error other than a redirect.
func (s *Server) fail(w http.ResponseWriter, err error) {
	var refused *api.RefusedError
	var down *api.SlotDownError
	var e resp.Error
	switch {
	case errors.As(err, &refused):
		writeError(w, http.StatusConflict, refused.Reason)
	case errors.As(err, &e):
		s.failRedis(w, e)
	case errors.Is(err, errNoIdempotency):
		writeError(w, http.StatusNotImplemented, err.Error())
	case errors.As(err, &down):
		unavailable(w, down.Reason)
	case errors.Is(err, api.ErrInstallFailed):
		unavailable(w, api.ErrInstallFailed.Cause+"; nothing was done")
	case errors.Is(err, api.ErrNoLeader):
		unavailable(w, noLeaderKnown+"; nothing was done"+api.CauseSuffix(err))
	case errors.Is(err, api.ErrOverloaded), errors.Is(err, api.ErrShutdown), errors.Is(err, api.ErrRemoved):
		unavailable(w, err.Error())
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		unavailable(w, "the request took too long and was cancelled")
	case errors.Is(err, api.ErrDiskFull):
		writeError(w, http.StatusInsufficientStorage, err.Error())
	case errors.Is(err, api.ErrUnknownOutcome):
		unknownOutcome(w, err.Error())
	default:
		s.Logger.Error("HTTP request failed", "error", err)
		writeError(w, http.StatusInternalServerError, err.Error())
	}
}

// failRedis maps a Redis error to an HTTP status.
func (s *Server) failRedis(w http.ResponseWriter, e resp.Error) {
	word, _, _ := strings.Cut(string(e), " ")
	switch {
	case word == "NOAUTH":
		w.Header().Set("WWW-Authenticate", `Basic realm="raftkv"`)
		writeError(w, http.StatusUnauthorized, string(e))
	case word == "NOPERM", strings.HasPrefix(string(e), "ERR unknown command "): // after rename-command
		writeError(w, http.StatusForbidden, string(e))
	case e == resp.ErrKeyReused:
		writeError(w, http.StatusUnprocessableEntity, string(e))
	case word == "WRONGTYPE":
		writeError(w, http.StatusConflict, string(e))
	case word == "CLUSTERDOWN", word == "TRYAGAIN", word == "LOADING":
		unavailable(w, string(e))
	case word == "UNKNOWN":
		unknownOutcome(w, string(e))
	case word == "OOM", word == "MISCONF":
		writeError(w, http.StatusInsufficientStorage, string(e))
	default:
		s.Logger.Error("HTTP request failed", "error", e)
		writeError(w, http.StatusInternalServerError, string(e))
	}
}

// unknownOutcome responds with 500, because 503 would promise that the request had no effect.
func unknownOutcome(w http.ResponseWriter, text string) {
	writeJSON(w, http.StatusInternalServerError, struct {
		Error   string `json:"error"`
		Outcome string `json:"outcome"`
	}{text, "unknown"})
}
