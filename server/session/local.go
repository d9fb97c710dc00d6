package session

import (
	"context"
	"errors"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/auth"
)

// Local runs commands for the HTTP API. Each command runs as if on a new connection, for a user
// that the caller has authenticated. It is safe for concurrent use.
type Local struct {
	sh   *Shared
	idle sync.Pool // of *Session
}

// NewLocal returns a Local.
func (sh *Shared) NewLocal() *Local {
	l := &Local{sh: sh}
	l.idle.New = func() any {
		s := newSession(sh, Port{Mode: sh.Mode, Routes: sh.RoutesHTTP}, nil)
		s.cancel() // the pool drops sessions silently, so do not leak a child context
		s.ctx = sh.Aborted
		return s
	}
	return l
}

// Do runs one command as user and returns its reply. It returns an error, such as
// *api.NotLeaderError or api.ErrUnknownOutcome, if the cluster refused the command; other error
// replies are returned as values. Canceling ctx aborts a read but not a write in progress.
func (l *Local) Do(ctx context.Context, user string, args ...[]byte) (resp.Value, error) {
	reply, _, err := l.DoAt(ctx, user, api.Level{}, args...)
	return reply, err
}

// DoAt is like Do but reads at the given level and reports how the read was served.
func (l *Local) DoAt(ctx context.Context, user string, level api.Level, args ...[]byte) (v resp.Value, reading api.Reading, err error) {
	switch {
	case len(args) == 0:
		return v, reading, errors.New("no command")
	case wireSize(args) > l.sh.Settings.MaxCommand.Load():
		return v, reading, api.ErrTooLarge
	case ctx.Err() != nil:
		return v, reading, ctx.Err()
	}
	defer l.sh.buffers.AwaitCommand(ctx).End()
	s := l.idle.Get().(*Session)
	if !s.SetUser(user, api.LoginCheck(ctx)) {
		l.idle.Put(s)
		return v, reading, auth.ErrUserDeleted
	}
	s.out.Replies.SetCopies(4) // the caller gets a copy, and encodes it
	s.SetLevel(level)
	s.chargeTo(conn.HTTPConnOf(ctx)) // the reply stays charged until the handler ends
	reply, err := s.capture(ctx, func() { s.dispatch(args) })
	s.chargeTo(nil)
	reading = s.LastReading()
	if len(reply) < conn.FlushSize && s.reusable() {
		l.idle.Put(s)
	}
	if err == nil {
		v, err = resp.ParseInPlace(reply)
	}
	return v, reading, err
}

// reusable reports whether s is still in its initial state and can serve another request.
func (s *Session) reusable() bool {
	return s.db() == 0 && s.txn == nil && len(s.watches.keys) == 0 && s.Proto() == 2 && s.fieldsets.current.Len() == 0 &&
		!s.Readonly() && !s.closing && s.replyMode == ReplyOn && s.ctx.Err() == nil
}

// MaxValue returns the size of the largest value that SET accepts for a key of keyLen bytes.
func (l *Local) MaxValue(keyLen int) int64 {
	const header = int64(len("*3\r\n$3\r\nSET\r\n"))
	available := l.sh.Settings.MaxCommand.Load() - header - bulkSize(int64(keyLen))
	value := available - bulkSize(0)
	for value > 0 && bulkSize(value) > available { // the length prefix grows with the value
		value--
	}
	return max(0, min(l.sh.Settings.MaxBulk.Load(), value))
}

// wireSize returns the size of a command in RESP form, to which the size limit applies even over HTTP.
func wireSize(args [][]byte) int64 {
	size := 1 + digits(int64(len(args))) + 2
	for _, a := range args {
		size += bulkSize(int64(len(a)))
	}
	return size
}

// bulkSize returns the encoded size of a bulk string of n bytes.
func bulkSize(n int64) int64 { return 1 + digits(n) + 2 + n + 2 }

func digits(n int64) int64 {
	d := int64(1)
	for ; n > 9; n /= 10 {
		d++
	}
	return d
}
