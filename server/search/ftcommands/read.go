package ftcommands

import (
	"errors"

	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/search"
	"github.com/raftkv/raftkv/server/session"
	"github.com/raftkv/raftkv/server/users"
)

const (
	// A transaction that writes runs inside Apply, which must not wait for an index.
	errWriteAfterQuery resp.Error = "ERR a transaction cannot write after it has queried a search index"
	errSearchForwarded resp.Error = "ERR this node's state has diverged; run the query at another node"
)

// read runs a command that reads an index, outside a transaction.
func (c *Commands) read(s *session.Session, args [][]byte, w *resp.Writer) error {
	if s.InExec() { // ReadTransaction has not run, because the leader ran the data commands
		return errSearchForwarded
	}
	err := c.tryRead(s, args, w)
	if errors.Is(err, search.ErrDropping) && c.awaitName(s, args[1]) == nil {
		return c.tryRead(s, args, w)
	}
	return err
}

func (c *Commands) tryRead(s *session.Session, args [][]byte, w *resp.Writer) error {
	decl := c.shared.Catalog.Find(args)
	var reply search.Reply
	err := s.ReadDerived(func(now int64) (err error) {
		if err = s.Reauthorize(decl, args); err == nil { // the barrier may have changed the users
			reply, err = c.engine.Read(s.Context(), newCall(s, s.Account(), decl, args), now)
		}
		return err
	})
	if err == nil {
		err = reply(w)
	}
	return c.engine.ClientError(err)
}

// cursor runs FT.CURSOR READ or DEL. The rows need no barrier, but the permissions do: a node that was removed or
// is cut off has outdated users.
func (c *Commands) cursor(s *session.Session, args [][]byte, w *resp.Writer) error {
	decl := c.shared.Catalog.Find(args)
	if err := s.ReadDerived(func(int64) error { return s.Reauthorize(decl, args) }); err != nil {
		return err
	}
	return c.engine.ClientError(c.engine.Cursor(s.Context(), newCall(s, s.Account(), decl, args), w))
}

// newCall describes a command that account a runs. A query can reveal any key that its index covers.
func newCall(s *session.Session, a *users.Account, decl *spec.Command, args [][]byte) search.Call {
	return search.Call{Args: args, User: a.Name, Authorize: func(def *schema.Definition) error {
		if a.Permissions().AllowsPrefixes(decl, args, def.Prefixes, permission.Reading) {
			return nil
		}
		s.LogDenial(acl.Entry{Reason: acl.DeniedKey, User: a.Name, Object: def.Name})
		return schema.ErrNoPermission
	}}
}

// CheckTransaction implements session.ViewReader.
func (c *Commands) CheckTransaction(writesLater bool) error {
	switch {
	case writesLater:
		return errWriteAfterQuery
	case c.shared.Machine.Shards().Sharded():
		return search.ErrShardedTransaction
	}
	return nil
}

// ReadTransaction implements session.ViewReader.
func (c *Commands) ReadTransaction(s *session.Session, t session.ViewTransaction, now int64, w *resp.Writer) ([]search.Reply, error) {
	return c.engine.ReadTransaction(s.Context(), search.Transaction{Data: t.Data, Calls: newCalls(s, t.Reads)}, now, w)
}

// FollowWrites implements session.ViewReader.
func (c *Commands) FollowWrites(s *session.Session, reads []session.DerivedRead) (session.Followup, error) {
	return c.engine.Follow(s.Context(), newCalls(s, reads))
}

func newCalls(s *session.Session, reads []session.DerivedRead) []search.Call {
	calls := make([]search.Call, len(reads))
	for i, r := range reads {
		calls[i] = newCall(s, r.Account, r.Decl, r.Args)
	}
	return calls
}
