package session

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
)

// reply calls write to produce a reply, and places the reply after those of the batched commands.
func (s *Session) reply(write func(w *resp.Writer) error) {
	if s.endChain() {
		return
	}
	silent := s.replyMode != ReplyOn
	s.consumeSkip()
	w := s.batch.ReplyWriter()
	mark, buffered := w.Mark(), !s.batch.Empty()
	s.flushed = false
	err := write(w)
	if s.flushed || buffered && s.batch.Empty() { // w has been emptied
		mark = 0
	}
	if err != nil {
		w.Truncate(mark)
		s.batch.WriteError(w, s.WireError(err, nil))
	}
	if !s.forceReply && (silent || s.replyMode == ReplyOff) {
		w.Truncate(mark)
	}
	s.forceReply = false
	s.batch.AddReply(w, mark)
}

func (s *Session) replyError(err error) { s.reply(func(*resp.Writer) error { return err }) }

// consumeSkip ends CLIENT REPLY SKIP, which covers one command.
func (s *Session) consumeSkip() {
	if s.replyMode == ReplySkip {
		s.replyMode = ReplyOn
	}
}

// reject answers a command that did not run. Like Redis's rejectCommand, it marks an open
// transaction as failed, and discards the transaction if the command is EXEC.
func (s *Session) reject(decl *spec.Command, err error) {
	if s.endChain() {
		return
	}
	s.markDirty()
	if decl == nil {
		s.batch.Recorder.Rejected(s.shared.Catalog.Find(s.args))
	} else {
		s.batch.Recorder.Rejected(decl)
	}
	if decl != nil && decl.Name == "EXEC" {
		if s.txn != nil {
			s.endTransaction()
		}
		err = resp.ExecAbort(err)
	}
	s.replyError(err)
}

// refuse is like reject for an error after which clients retry, even a whole transaction.
func (s *Session) refuse(decl *spec.Command, err error) {
	if s.txn != nil {
		s.endTransaction()
	}
	key, _ := spec.FirstKey(decl, s.args)
	reply := s.WireError(err, key)
	if decl.Name == "PSYNC" { // after any other error, a replica discards its offset
		reply = "NOMASTERLINK " + resp.Error(err.Error())
	}
	s.batch.Recorder.Rejected(decl)
	s.replyError(reply)
}
