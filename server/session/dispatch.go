package session

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// handle is where every command begins. It runs a session command, adds a data command to
// the segment, or queues the command if there is a transaction.
func (s *Session) handle(args [][]byte) {
	s.current = args
	s.AwaitNap()
	if s.conn != nil && crossProtocol(args[0]) {
		s.abortCrossProtocol()
		return
	}
	if !s.refresh() {
		s.closing = true // without a reply, as in Redis
		return
	}
	cmd, isSession, err := s.commands.find(args)
	var data *spec.Command
	if !isSession {
		data, err = s.Machine.Lookup(args)
	}
	decl := data
	if cmd != nil {
		decl = &cmd.Command
	}
	if err == nil {
		s.note(decl)
		err = s.refuse(decl, cmd)
	}
	if err == nil && s.starting(decl, args) {
		if err = s.awaitStart(decl, args); err == nil {
			s.handle(args) // from the beginning: the users may be others now
			return
		}
	}
	if err == nil && s.Pause.holds(s, decl) {
		if s.failure = s.awaitPause(decl); s.failure != nil {
			s.closing = true
			return
		}
		s.handle(args) // from the beginning: its user may have lost the permission
		return
	}
	switch {
	case err != nil:
		s.reject(decl, err)
	case s.txn != nil && (cmd == nil || !cmd.Immediate):
		s.enqueue(args, decl, cmd)
	case cmd != nil:
		s.runSession(cmd, args)
	default:
		if limit, waits := s.patience(args, data); waits {
			s.runBlocking(args, data, limit)
		} else {
			s.add(args, data)
		}
	}
	if s.caching.asked {
		s.forgetAsked(decl)
	}
}

// note keeps what CLIENT LIST shows of the command.
func (s *Session) note(c *spec.Command) {
	if s.conn == nil {
		return
	}
	if s.last.Load() != c {
		s.last.Store(c)
	}
}

// runSession runs a session command. If it depends on the data commands before it, those
// are run first.
func (s *Session) runSession(cmd *Command, args [][]byte) {
	start := s.Now()
	if !cmd.Early || cmd.Late != nil && cmd.Late(args) || s.Monitors.some.Load() {
		s.segment.flush()
	}
	s.waited = 0
	var err error
	if !cmd.Deferred {
		s.respond(func(w *resp.Writer) error {
			err = cmd.Run(s, args, w)
			return err
		})
	} else if err = cmd.Run(s, args, nil); err != nil {
		s.respond(func(*resp.Writer) error { return err })
	}
	s.ran(cmd, args, s.Now().Sub(start)-s.waited, err != nil)
}

// respond writes the reply of a session command. If data commands before it still wait, the
// reply is kept until it is its turn.
func (s *Session) respond(reply func(w *resp.Writer) error) {
	silent := s.takeSilence()
	w := s.segment.localWriter()
	mark := w.Mark()
	s.written = false
	err := reply(w)
	if s.written { // w was flushed: the reply begins at 0
		mark = 0
	}
	if err != nil {
		w.Truncate(mark)
		s.writeError(w, wireError(err, nil, s))
	}
	switch {
	case s.loud:
		silent, s.loud = false, false
	case s.replies == ReplyOff:
		silent = true
	}
	if silent {
		w.Truncate(mark)
	}
	if s.hears {
		s.hears = false
		s.out.takeMessages(w)
	}
	s.segment.addLocal(w, mark)
}

// takeSilence says whether the current command gets no reply, and ends CLIENT REPLY SKIP.
func (s *Session) takeSilence() bool {
	if s.replies == ReplySkip {
		s.replies = ReplyOn
		return true
	}
	return s.replies == ReplyOff
}

func (s *Session) writeError(w *resp.Writer, err resp.Error) {
	s.Stats.Error(string(err))
	w.Error(err)
}
