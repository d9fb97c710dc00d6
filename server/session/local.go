package session

import (
	"context"
	"errors"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
)

// Local runs commands for HTTP, as a new connection would: in database 0, for a user that
// was authenticated elsewhere. It is safe for concurrent use.
type Local struct {
	sh   *Shared
	idle sync.Pool // *Session
}

// NewLocal returns a Local.
func (sh *Shared) NewLocal() *Local {
	l := &Local{sh: sh}
	l.idle.New = func() any {
		s := newSession(sh, nil)
		s.cancel() // the pool drops sessions without a word; each request has its own context
		s.ctx = sh.Cut
		return s
	}
	return l
}

// Do runs one command for a user and returns its reply. If the command was refused, the
// error says why (*api.NotLeaderError, api.ErrNoLeader, api.ErrUnknownOutcome …);
// every other error reply is returned as a reply. When ctx ends, a read is given up; a write
// that has begun is not.
func (l *Local) Do(ctx context.Context, user string, args ...[]byte) (resp.Value, error) {
	reply, _, err := l.DoAt(ctx, user, api.Level{}, args...)
	return reply, err
}

// DoAt is Do with a level for what the command reads. It tells how that was done.
func (l *Local) DoAt(ctx context.Context, user string, level api.Level, args ...[]byte) (v resp.Value, how api.Reading, err error) {
	reply, err := l.do(ctx, user, args, func(s *Session) {
		defer s.SetLevel(api.Level{})
		s.SetLevel(level)
		s.handle(args)
		s.segment.flush()
		how = s.LastReading()
	})
	if err == nil {
		v, err = resp.ParseInPlace(reply)
	}
	return v, how, err
}

// do has a session of the user run a command. It returns the reply in RESP2 form, in memory of its
// own.
func (l *Local) do(ctx context.Context, user string, args [][]byte, run func(*Session)) ([]byte, error) {
	if len(args) == 0 {
		return nil, errors.New("no command")
	}
	if wireBytes(args) > l.sh.Settings.MaxCommand.Load() {
		return nil, api.ErrTooLarge
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	s := l.idle.Get().(*Session)
	if !s.actAs(user) {
		l.idle.Put(s)
		return nil, ErrUserGone
	}
	reply, err := s.alone(ctx, func() { run(s) })
	if s.pristine() {
		l.idle.Put(s)
	}
	return reply, err
}

// actAs makes the session the user's. It returns false if there is no such user.
func (s *Session) actAs(user string) bool {
	t := s.Users.Table()
	a := t.Get(user)
	if a == nil {
		return false
	}
	s.table = t
	s.Authenticated(a)
	return true
}

// pristine says whether the session is as new, so that it may serve another request.
func (s *Session) pristine() bool {
	return s.db == 0 && s.txn == nil && len(s.watches) == 0 && s.Proto() == 2 &&
		!s.readonly && !s.closing && s.replies == ReplyOn && s.ctx.Err() == nil
}

// MaxValue returns the size in bytes of the largest value that SET takes now for a
// key of that many bytes.
func (l *Local) MaxValue(key int) int64 {
	const around = int64(len("*3\r\n")) + int64(len("$3\r\nSET\r\n"))
	room := l.sh.Settings.MaxCommand.Load() - around - wireArg(int64(key))
	value := room - wireArg(0)
	for value > 0 && wireArg(value) > room { // a longer value has a longer length, too
		value--
	}
	return max(0, min(l.sh.Settings.MaxBulk.Load(), value))
}

// wireBytes is the size of a command in RESP. The limit is for that size, also for commands
// that come over HTTP.
func wireBytes(args [][]byte) int64 {
	size := 1 + decimals(int64(len(args))) + 2
	for _, a := range args {
		size += wireArg(int64(len(a)))
	}
	return size
}

// wireArg is the size of an argument of n bytes as Redis's clients send it.
func wireArg(n int64) int64 { return 1 + decimals(n) + 2 + n + 2 }

func decimals(n int64) int64 {
	d := int64(1)
	for ; n > 9; n /= 10 {
		d++
	}
	return d
}
