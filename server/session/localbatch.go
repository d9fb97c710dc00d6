package session

import (
	"context"
	"iter"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/request"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/conn"
	"github.com/raftkv/raftkv/server/internal/auth"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/observe/events"
)

// A LocalBatch is the commands of one HTTP request.
type LocalBatch struct {
	User  string
	Level api.Level
	// Commands yields each command, or the error to reply in its place. The arguments must stay valid until Run returns.
	Commands iter.Seq2[[][]byte, error]
	// Atomic runs the commands as a transaction. The only reply is then that of EXEC, or the error that has prevented it.
	Atomic bool
	// Restrict returns an error for a command that may not run. It must refuse those that stream or suppress replies.
	Restrict func(*spec.Command) error
	// Emit receives the RESP2 replies in order, some at a time, and must not retain them. An error ends the batch.
	// scriptError is set if the latest error of a data command came from a script. A script can return any text, so
	// such an error does not show whether the command took effect.
	Emit func(replies []byte, scriptError bool) error
}

const errOutputLimit resp.Error = "UNKNOWN the replies exceed client-output-buffer-limit"

// Run runs b as if on a new connection to a standalone port, so a follower forwards the commands. Blocking commands return at
// once. If the session ends early, as when its user is deleted, the last commands get no reply.
func (l *Local) Run(ctx context.Context, b LocalBatch) (err error) {
	defer l.sh.buffers.AwaitRun(ctx, false).End()
	s := newSession(l.sh, Port{Mode: Standalone}, nil)
	defer s.cancel()
	s.SetOrigin(events.Address(ctx, ""), "")
	if !s.SetUser(b.User, api.LoginCheck(ctx)) {
		return auth.ErrUserDeleted
	}
	s.SetLevel(b.Level)
	s.restrict, b.Commands = b.Restrict, l.counted(b.Commands)
	s.chargeTo(conn.HTTPConnOf(ctx))
	s.out.SendRepliesTo(&emitter{session: s, emit: b.Emit})
	defer s.endTransaction()
	_, _ = s.capture(ctx, func() { // each refused command has its error among the replies
		if b.Atomic {
			s.runAtomically(b.Commands)
			err = s.emit()
		} else {
			err = s.runInParts(b)
		}
	})
	return err
}

// counted returns an iterator that also adds the commands to Stats.Commands. It skips the first command, because
// Session.capture adds 1 for every call.
func (l *Local) counted(commands iter.Seq2[[][]byte, error]) iter.Seq2[[][]byte, error] {
	return func(yield func([][]byte, error) bool) {
		n := int64(0)
		for args, err := range commands {
			if l.sh.Stats.Commands.Add(min(n, 1)); !yield(args, err) {
				return
			}
			n++
		}
	}
}

// runInParts splits a long pipeline as a connection does, which bounds the size of a batch and of its replies.
func (s *Session) runInParts(b LocalBatch) error {
	const maxBytes = 1 << 20
	commands, size := 0, int64(0)
	defer s.pipelineMemory.Set(0)
	for args, err := range b.Commands {
		if commands >= s.shared.buffers.MaxCommands() || size >= maxBytes {
			if err := s.emit(); err != nil {
				return err
			}
			commands, size = 0, 0
		}
		if s.closing || s.ctx.Err() != nil || s.out.Err() != nil {
			break
		}
		commands, size = commands+1, size+wireSize(args)
		s.pipelineMemory.Set(commands * commandOverhead &^ (conn.LargeBuffer - 1))
		s.dispatchChecked(args, err)
		if err := s.out.FlushIfLarge(); err != nil {
			return err
		}
	}
	if err := s.emit(); err != nil {
		return err
	}
	return b.Emit(nil, false) // even an empty pipeline has a response
}

// runAtomically stops at the first command that is not queued, because the others might then run outside the transaction.
func (s *Session) runAtomically(commands iter.Seq2[[][]byte, error]) {
	restrict := s.restrict
	dispatchOwn := func(name string) {
		s.restrict = func(decl *spec.Command) error {
			if decl.Name == name {
				return nil
			}
			return restrict(decl)
		}
		s.dispatch([][]byte{[]byte(name)})
		s.restrict = restrict
	}
	isOpen := func() bool {
		if s.batch.Flush(); s.txn == nil || s.txn.Dirty {
			return false
		}
		s.out.Replies.Reset(2) // drop OK or QUEUED
		return !s.closing
	}
	if dispatchOwn("MULTI"); !isOpen() {
		return
	}
	for args, err := range commands {
		if s.dispatchChecked(args, err); !isOpen() {
			return
		}
	}
	dispatchOwn("EXEC")
}

// dispatchChecked applies the limits that a connection applies while it reads. If err is set, it is the reply.
func (s *Session) dispatchChecked(args [][]byte, err error) {
	settings := s.shared.Settings
	for i := 0; i < len(args) && err == nil; i++ {
		if int64(len(args[i])) > settings.MaxBulk.Load() {
			err = resp.Error("ERR " + request.ErrBulkLength.Error())
		}
	}
	if limit := min(settings.MaxCommand.Load(), settings.MaxQuery.Load()); err == nil && wireSize(args) > limit {
		err = route.TooLarge(limit)
	}
	if err != nil {
		s.markDirty()
		s.replyError(err)
		return
	}
	s.dispatch(args)
}

func (s *Session) emit() error {
	s.batch.Flush()
	return s.out.Flush()
}

// An emitter passes a session's replies to LocalBatch.Emit, as a connection passes them to its socket.
type emitter struct {
	session *Session
	emit    func(replies []byte, scriptError bool) error
	err     error // the first failure; replies emitted after it would be matched to the wrong commands
}

func (e *emitter) Write(replies []byte) (int, error) {
	switch {
	case e.err != nil:
	case e.session.shared.Settings.Output.Load().Normal.Reached(len(replies)):
		e.err = errOutputLimit
	default:
		e.err = e.emit(replies, e.session.batch.ScriptError)
	}
	return len(replies), e.err
}
