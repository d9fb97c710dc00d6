package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/raftkv/raftkv/server/httpapi/upstash"
)

// commands serves the routes of package upstash. The audit log records their commands as it does on a connection.
func (s *Server) commands(w http.ResponseWriter, r *http.Request) {
	if rejectQuery(w, r, "send the command in the body, and the token in the header Authorization") {
		return
	}
	level, ok := levelOf(r)
	switch err := checkEncoding(r); {
	case err != nil:
		writeError(w, http.StatusUnsupportedMediaType, err.Error())
	case !ok:
		writeError(w, http.StatusBadRequest, errLevelText)
	case r.Header.Get(idempotencyKey) != "":
		writeError(w, http.StatusNotImplemented, idempotencyKey+" is not supported for commands, and nothing was done; use RAFT.ONCE")
	default:
		body, err := readBody(w, r, s.MaxBodies)
		if err != nil {
			writeBodyError(w, err)
			return
		}
		// Clear the read deadline: if it expired, net/http would cancel the request, and with it the commands.
		_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
		ctx, cancel := context.WithTimeout(r.Context(), memberTimeout) // the command may be RAFT.JOIN
		defer cancel()
		request := upstash.Request{Request: r.WithContext(ctx), User: userOf(r), Level: level, Body: body}
		request.ReserveArgs = r.Body.(*budgetedBody).reserveArgs
		upstash.Serve(w, request, s.Commands)
	}
}
