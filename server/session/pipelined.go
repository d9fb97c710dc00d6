package session

import (
	"context"
	"errors"
	"strconv"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/internal/route"
)

// Lookup returns the declaration of a command line, or nil if the command is unknown.
func (l *Local) Lookup(args [][]byte) *spec.Command { return l.sh.Catalog.Find(args) }

// Routes reports whether Pipeline and Do serve the slots of all groups.
func (l *Local) Routes() bool {
	return (l.sh.Mode == Standalone || l.sh.RoutesHTTP) && l.sh.Machine.Version() >= feature.Routing
}

// Pipeline runs commands as user, as if on a new RESP3 connection to a standalone port, and returns
// one reply for each. A follower therefore forwards the commands. Blocking commands return at once,
// and the caller must not pass commands that stream or suppress replies.
//
// Any database other than 0 needs permission for SELECT. If SELECT fails, no command runs.
//
// Pipeline is not built on Run, because Run applies a connection's limits. Pipeline does not wait for memory, and
// ignores proto-max-bulk-len and the limits on query and output buffers. It also routes no command to another group
// unless Routes is true.
func (l *Local) Pipeline(ctx context.Context, user string, db int, commands [][][]byte) ([]resp.Value, error) {
	for _, args := range commands {
		if limit := l.sh.Settings.MaxCommand.Load(); wireSize(args) > limit {
			return nil, route.TooLarge(limit)
		}
	}
	s := newSession(l.sh, Port{Mode: Standalone}, nil)
	defer s.cancel()
	if !l.Routes() {
		s.KeepLocal()
	}
	if !s.SetUser(user, api.LoginCheck(ctx)) {
		return nil, auth.ErrUserDeleted
	}
	s.SetProto(3)
	if db != 0 {
		selected, err := s.collect(ctx, [][][]byte{{[]byte("SELECT"), strconv.AppendInt(nil, int64(db), 10)}})
		if err != nil {
			return nil, err
		}
		if err := selected[0].Err(); err != nil {
			return nil, err
		}
	}
	defer s.endTransaction()
	return s.collect(ctx, commands)
}

// collect runs commands on a session without a connection, and parses their replies.
func (s *Session) collect(ctx context.Context, commands [][][]byte) ([]resp.Value, error) {
	s.out.Replies.SetCopies(16) // a resp.Value is much larger than a short element
	encoded, _ := s.capture(ctx, func() {
		s.out.Replies.Array(len(commands))
		for _, args := range commands {
			if !s.closing {
				s.dispatch(args)
			}
		}
		s.batch.Flush()
		s.batch.Failure = nil // each refused command has its error among the replies
	})
	all, err := resp.ParseInPlace(encoded)
	if err != nil {
		return nil, errors.New("interrupted by a timeout, a shutdown or the deletion of the user; some commands may have run")
	}
	return all.Elems, nil
}
