package session

import (
	"context"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/pipeline"
	"github.com/raftkv/raftkv/server/users"
)

// A ViewReader runs the session commands of a transaction that read state derived from the keyspace,
// such as an index. They must see the same view of the keyspace as the transaction's data commands,
// so the ViewReader runs those too. All commands of a server must share one ViewReader.
type ViewReader interface {
	// CheckTransaction returns an error if a transaction cannot contain such a read. It must do so
	// if the transaction writes after the read.
	CheckTransaction(writesLater bool) error
	// ReadTransaction writes the replies of t.Data like Machine.Read. It returns a function that
	// writes the reply for each of t.Reads, unless there is an error or a watched key has changed.
	ReadTransaction(s *Session, t ViewTransaction, now int64, w *resp.Writer) ([]func(*resp.Writer) error, error)
	// FollowWrites prepares for the reads that follow a transaction's writes. An error aborts the transaction.
	FollowWrites(s *Session, reads []DerivedRead) (Followup, error)
}

// A Followup answers the derived reads of a transaction that writes, from the state just after it.
type Followup interface {
	// Capture is called by the state machine once the transaction has taken effect. It must not block.
	Capture()
	// Answer returns a function that writes the reply for each read.
	Answer(context.Context) []func(*resp.Writer) error
	Close()
}

// A ViewTransaction is a transaction that a ViewReader runs.
type ViewTransaction struct {
	Data  *api.Content // the data commands and watches
	Reads []DerivedRead
}

// A DerivedRead is a call of a command that has a ViewReader.
type DerivedRead struct {
	Account *users.Account // that runs it, which a queued AUTH may have changed
	Decl    *spec.Command
	Args    [][]byte
}

// ReadDerived waits for the session's read level and calls read, again after each fsm.ErrTickNeeded.
// It is for a session command that reads derived state outside a transaction, and is not Early.
func (s *Session) ReadDerived(read func(now int64) error) error { return s.batch.ReadDerived(read) }

// queueDerived checks that the open transaction does not write after a derived read once it has the
// given command. cmd is nil for a data command.
func (s *Session) queueDerived(decl *spec.Command, cmd *Command) error {
	t := s.txn
	if t.Reader != nil && cmd == nil && decl.Kind == spec.Write {
		return s.viewReader.CheckTransaction(true)
	}
	if cmd == nil || cmd.Reader == nil {
		return nil
	}
	if err := cmd.Reader.CheckTransaction(false); err != nil {
		return err
	}
	s.viewReader = cmd.Reader
	t.Reader = func(p *api.Content, now int64, w *resp.Writer) error { return s.readWithDerived(t, p, now, w) }
	return nil
}

// readWithDerived runs the data commands p of t and its derived reads on one view. The derived reads
// keep their replies until their turn.
func (s *Session) readWithDerived(t *pipeline.Transaction, p *api.Content, now int64, w *resp.Writer) error {
	reads, queued := s.derivedReads(t)
	replies, err := s.viewReader.ReadTransaction(s, ViewTransaction{Data: p, Reads: reads}, now, w)
	for i, reply := range replies {
		queued[i].prepared = reply
	}
	return err
}

// followWrites makes the derived reads of t, which writes, see the state just after it. The caller closes the result
// once t has its reply.
func (s *Session) followWrites(t *pipeline.Transaction) (Followup, error) {
	reads, queued := s.derivedReads(t)
	f, err := s.viewReader.FollowWrites(s, reads)
	if err != nil {
		return nil, resp.ExecAbort(s.WireError(err, nil))
	}
	t.Reader, t.Applied = nil, f.Capture
	replies := sync.OnceValue(func() []func(*resp.Writer) error { return f.Answer(s.Context()) })
	for i, c := range queued {
		c.prepared = func(w *resp.Writer) error { return replies()[i](w) }
	}
	return f, nil
}

func (s *Session) derivedReads(t *pipeline.Transaction) (reads []DerivedRead, queued []*queuedCommand) {
	t.EachLocal(s.Account(), func(q *pipeline.Queued, a *users.Account) {
		if c := q.Local.(*queuedCommand); c.cmd != nil && c.cmd.Reader != nil {
			reads, queued = append(reads, DerivedRead{a, q.Decl, q.Args}), append(queued, c)
		}
	})
	return reads, queued
}
