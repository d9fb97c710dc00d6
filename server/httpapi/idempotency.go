package httpapi

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/raftkv/raftkv/resp"
)

// idempotencyKey is the request header defined by draft-ietf-httpapi-idempotency-key-header.
// replayedHeader is set on a response that repeats an earlier result.
const (
	idempotencyKey = "Idempotency-Key"
	replayedHeader = "Idempotent-Replayed"
)

const maxIdempotencyKeyLen = 255

// rejectIdempotencyKey rejects a write with a malformed idempotency key and reports whether it did.
func rejectIdempotencyKey(w http.ResponseWriter, r *http.Request) bool {
	if _, ok := idempotencyKeyOf(r); ok {
		return false
	}
	writeError(w, http.StatusBadRequest, "a request can have one "+idempotencyKey+`, of 1 to 255 printable ASCII characters, such as "8e03978e-40d5"; nothing was done`)
	return true
}

// idempotencyKeyOf returns the idempotency key of a write, or "". The draft requires a quoted
// string (RFC 8941, 3.3.3), but many clients omit the quotes; both forms denote the same key.
func idempotencyKeyOf(r *http.Request) (key string, ok bool) {
	values := r.Header.Values(idempotencyKey)
	if len(values) == 0 || r.Method != http.MethodPut && r.Method != http.MethodDelete {
		return "", true
	}
	key, ok = values[0], len(values) == 1
	if ok && strings.HasPrefix(key, `"`) {
		key, ok = unquote(key[1:])
	}
	printable := !strings.ContainsFunc(key, func(c rune) bool { return c < ' ' || c > '~' })
	return key, ok && printable && key != "" && len(key) <= maxIdempotencyKeyLen
}

// unquote parses a quoted string whose opening quote has been removed. Nothing may follow the
// closing quote.
func unquote(text string) (string, bool) {
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '"':
			return b.String(), i == len(text)-1
		case '\\':
			if i++; i == len(text) || text[i] != '"' && text[i] != '\\' {
				return "", false
			}
		}
		b.WriteByte(text[i])
	}
	return "", false
}

// errNoIdempotency means that the cluster version predates idempotency keys.
var errNoIdempotency = errors.New(idempotencyKey + " needs all nodes to run a version of raftkv that knows cluster version 6; nothing was done")

// execute runs the request's command, at most once per idempotency key.
func (s *Server) execute(ctx context.Context, w http.ResponseWriter, r *http.Request, args [][]byte) (resp.Value, error) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return s.read(ctx, w, r, args)
	}
	key, _ := idempotencyKeyOf(r)
	if key == "" {
		return s.Executor.Do(ctx, userOf(r), args...)
	}
	reply, err := s.Executor.Do(ctx, userOf(r), append([][]byte{[]byte(resp.Idempotent), []byte(key)}, args...)...)
	switch {
	case err == nil && reply.Err() != nil && strings.HasPrefix(reply.Text(), "ERR unknown command '"+resp.Idempotent):
		return resp.Value{}, errNoIdempotency
	case err != nil || len(reply.Elems) != 2:
		return reply, err
	case reply.Elems[0].Int == 1:
		w.Header().Set(replayedHeader, "true")
	}
	return reply.Elems[1], nil
}
