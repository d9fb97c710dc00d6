package session

import (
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
	// if the transaction writes.
	CheckTransaction(writes bool) error
	// ReadTransaction writes the replies of t.Data like Machine.Read. It returns a function that
	// writes the reply for each of t.Reads, unless there is an error or a watched key has changed.
	ReadTransaction(s *Session, t ViewTransaction, now int64, w *resp.Writer) ([]func(*resp.Writer) error, error)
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

// queueDerived checks that the open transaction does not both write and read derived state after the
// given command. cmd is nil for a data command.
func (s *Session) queueDerived(decl *spec.Command, cmd *Command) error {
	t := s.txn
	if t.Reader != nil && cmd == nil && decl.Kind == spec.Write {
		return s.viewReader.CheckTransaction(true)
	}
	if cmd == nil || cmd.Reader == nil {
		return nil
	}
	if err := cmd.Reader.CheckTransaction(t.Writes); err != nil {
		return err
	}
	s.viewReader = cmd.Reader
	t.Reader = func(p *api.Content, now int64, w *resp.Writer) error { return s.readWithDerived(t, p, now, w) }
	return nil
}

// readWithDerived runs the data commands p of t and its derived reads on one view. The derived reads
// keep their replies until their turn.
func (s *Session) readWithDerived(t *pipeline.Transaction, p *api.Content, now int64, w *resp.Writer) error {
	view := ViewTransaction{Data: p}
	var queued []*queuedCommand
	t.EachLocal(s.Account(), func(q *pipeline.Queued, a *users.Account) {
		if c := q.Local.(*queuedCommand); c.cmd != nil && c.cmd.Reader != nil {
			view.Reads, queued = append(view.Reads, DerivedRead{a, q.Decl, q.Args}), append(queued, c)
		}
	})
	replies, err := s.viewReader.ReadTransaction(s, view, now, w)
	for i, reply := range replies {
		queued[i].prepared = reply
	}
	return err
}
