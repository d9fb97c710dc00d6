package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/types"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/export"
)

// Feeds opens change feeds for GET /changes. *server.Server implements it.
type Feeds interface {
	// OpenFeed opens a feed limited to user's permissions.
	OpenFeed(ctx context.Context, user string, q export.Query) (*export.Feed, error)
	// StreamTimeout returns how long the reader of a feed or a backup may stall.
	StreamTimeout() time.Duration
}

const (
	eventStream = "text/event-stream"
	ndjson      = "application/x-ndjson"
	// maxFilters limits how often a query parameter may be repeated.
	maxFilters = 256
)

var valueTypes = types.Table().Storage().Names()

var errLoginRevoked = errors.New("the user's password is no longer valid")

// changes handles GET /changes.
func (s *Server) changes(w http.ResponseWriter, r *http.Request) {
	q, sse, err := parseFeedQuery(r)
	if err != nil {
		writeError(w, http.StatusBadRequest, err.Error())
		return
	}
	ctx, stop := context.WithCancelCause(r.Context())
	defer stop(nil)
	defer context.AfterFunc(s.stopping, func() { stop(api.ErrShutdown) })()
	feed, err := s.Feeds.OpenFeed(ctx, userOf(r), q)
	if err != nil {
		end := endEventFor(err)
		if end.Status == http.StatusServiceUnavailable {
			w.Header().Set("Retry-After", "1")
		}
		writeJSON(w, end.Status, end.feedErrorJSON)
		return
	}
	defer feed.Close()
	out := beginEvents(w, sse, s.Feeds.StreamTimeout())
	out.end(endEventFor(feed.Run(ctx, out, func() error {
		if !api.LoginCheck(ctx)() {
			return errLoginRevoked
		}
		return nil
	})))
}

// parseFeedQuery parses a feed request. sse reports whether the client wants server-sent events.
func parseFeedQuery(r *http.Request) (q export.Query, sse bool, err error) {
	values, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return q, false, fmt.Errorf("the query cannot be read: %w", err)
	}
	// A reconnecting browser repeats the original URL and sends its position in this header.
	if id := r.Header.Get("Last-Event-ID"); id != "" {
		values.Set("from", id)
	}
	sse = strings.Contains(strings.ToLower(strings.Join(r.Header.Values("Accept"), ",")), eventStream)
	for name, all := range values {
		if len(all) > maxFilters {
			return q, false, fmt.Errorf("a parameter may be given %d times at most", maxFilters)
		}
		if len(all) > 1 && (name == "from" || name == "format") {
			return q, false, fmt.Errorf("%s may be given only once", name)
		}
		for _, value := range all {
			if err := setParameter(&q, &sse, name, value); err != nil {
				return q, false, fmt.Errorf("%.40q cannot be %.80q: %w", name, value, err)
			}
		}
	}
	return q, sse, nil
}

func setParameter(q *export.Query, sse *bool, name, value string) error {
	switch name {
	case "from":
		after, err := export.ParseCursor(value)
		q.After = &after
		return err
	case "format":
		if *sse = value == "sse"; !*sse && value != "ndjson" {
			return errors.New("the formats are ndjson and sse")
		}
	case "prefix":
		q.Prefixes = append(q.Prefixes, []byte(value))
	case "type":
		if !slices.Contains(valueTypes, value) {
			return errors.New("the types are " + strings.Join(valueTypes, ", "))
		}
		q.Types = append(q.Types, value)
	case "db":
		db, err := strconv.Atoi(value)
		if err != nil || db < 0 || db >= fsm.MaxDatabases {
			return fmt.Errorf("the databases are 0 to %d", fsm.MaxDatabases-1)
		}
		q.DBs = append(q.DBs, db)
	default:
		return errors.New("the parameters are from, prefix, type, db and format")
	}
	return nil
}

// endJSON is the final event of a stream. Status is the HTTP status that the same error would have
// caused before the stream began.
type endJSON struct {
	Event  string `json:"event"`
	Status int    `json:"status"`
	feedErrorJSON
}

type feedErrorJSON struct {
	Error  string `json:"error"`
	Oldest string `json:"oldest,omitempty"`
}

const goneHint = "; another node may still have them; if none has, take a backup (GET /backup), and go on with its Backup-Index as from"

func endEventFor(err error) endJSON {
	end := endJSON{Event: "end", Status: http.StatusServiceUnavailable, feedErrorJSON: feedErrorJSON{Error: err.Error()}}
	var gone *export.GoneError
	var denied resp.Error
	switch {
	case errors.As(err, &gone):
		end.Status, end.Oldest = http.StatusGone, gone.Oldest.String()
		end.Error += goneHint
	case errors.Is(err, resp.ErrDBRange):
		end.Status = http.StatusBadRequest
	case errors.Is(err, export.ErrSlow):
		end.Status = http.StatusTooManyRequests
	case errors.Is(err, export.ErrInvalidCursor):
		end.Status = http.StatusConflict
	case errors.Is(err, export.ErrBacklogDisabled):
		end.Status = http.StatusNotImplemented
	case errors.Is(err, errLoginRevoked), errors.Is(err, resp.ErrNoAuth):
		end.Status, end.Error = http.StatusUnauthorized, errLoginRevoked.Error()
	case errors.As(err, &denied):
		end.Status = http.StatusForbidden
	default:
		end.Error += "; go on at another one"
	}
	return end
}
