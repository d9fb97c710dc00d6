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

// A request selects its consistency level with Read-Level. The response reports the level used and
// an upper bound on staleness.
const (
	readLevelHeader = "Read-Level"
	readAgeHeader   = "Read-Age-Ms"
)

const errLevelText = readLevelHeader + " must be linearizable, local, or bounded=MILLISECONDS"

// levelOf returns the requested consistency level. ok is false if the header is malformed.
func levelOf(r *http.Request) (l api.Level, ok bool) {
	word, number, bound := strings.Cut(strings.ToLower(strings.Join(r.Header.Values(readLevelHeader), ",")), "=")
	switch strings.TrimSpace(word) {
	case "", "linearizable":
		return l, !bound
	case "local":
		return api.Level{Kind: api.Unbounded}, !bound
	case "bounded":
		ms, err := strconv.ParseUint(strings.TrimSpace(number), 10, 43) // 43 bits of milliseconds fit in a Duration
		return api.Level{Kind: api.Bounded, Bound: time.Duration(ms) * time.Millisecond}, err == nil
	}
	return l, false
}

// read runs a read command at the requested consistency level.
func (s *Server) read(ctx context.Context, w http.ResponseWriter, r *http.Request, args [][]byte) (resp.Value, error) {
	level, _ := levelOf(r)
	reply, how, err := s.Executor.DoAt(ctx, userOf(r), level, args...)
	if err == nil && reply.Err() == nil {
		w.Header().Set(readLevelHeader, how.Kind.String())
		w.Header().Set(readAgeHeader, strconv.FormatInt(how.Milliseconds(), 10))
	}
	return reply, err
}
