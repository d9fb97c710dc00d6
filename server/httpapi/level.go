package httpapi

import (
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
)

// A request says with the first header how old its data may be. The answer says with both how it was
// read, and how old it is at most.
const (
	readLevel = "Read-Level"
	readAge   = "Read-Age-Ms"
)

// levelOf returns the level that a request asks for; ok is false if it cannot be understood.
func levelOf(r *http.Request) (l api.Level, ok bool) {
	word, number, bound := strings.Cut(strings.ToLower(strings.Join(r.Header.Values(readLevel), ",")), "=")
	switch strings.TrimSpace(word) {
	case "", "linearizable":
		return l, !bound
	case "local":
		return api.Level{Kind: api.Unbounded}, !bound
	case "bounded":
		ms, err := strconv.ParseUint(strings.TrimSpace(number), 10, 43) // so that it fits a Duration
		return api.Level{Kind: api.Bounded, Bound: time.Duration(ms) * time.Millisecond}, err == nil
	}
	return l, false
}

// read runs a command that reads, at the request's level.
func (s *Server) read(ctx context.Context, w http.ResponseWriter, r *http.Request, args [][]byte) (resp.Value, error) {
	level, _ := levelOf(r)
	reply, how, err := s.Executor.DoAt(ctx, userOf(r), level, args...)
	if err == nil && reply.Err() == nil {
		w.Header().Set(readLevel, how.Kind.String())
		w.Header().Set(readAge, strconv.FormatInt(how.Milliseconds(), 10))
	}
	return reply, err
}
