package session

import (
	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/permission"
	"github.com/raftkv/raftkv/fsm/search/schema"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/pipeline"
	"github.com/raftkv/raftkv/server/search"
	"github.com/raftkv/raftkv/server/users"
)

const (
	// A transaction that writes runs inside Apply, which must not wait for an index.
	errSearchWithWrites resp.Error = "ERR a transaction cannot both write and query a search index"
	errSearchForwarded  resp.Error = "ERR this node's state has diverged; run the query at another node"
)

// RunSearch runs a command that has Ordering.Searches.
func (s *Session) RunSearch(args [][]byte, w *resp.Writer) error {
	if s.executing { // readWithSearches has not run, because the leader ran the data commands
		return errSearchForwarded
	}
	decl := s.shared.Catalog.Find(args)
	var reply search.Reply
	err := s.batch.ReadDerived(func(now int64) (err error) {
		if err = s.Reauthorize(decl, args); err == nil { // the barrier may have changed the users
			reply, err = s.shared.Search.Read(s.ctx, s.searchCall(s.Account(), decl, args), now)
		}
		return err
	})
	if err != nil {
		return err
	}
	return reply(w)
}

// RunCursor runs FT.CURSOR READ or DEL. The rows need no barrier, but the permissions do: a node that was removed or
// is cut off has outdated users.
func (s *Session) RunCursor(args [][]byte, w *resp.Writer) error {
	decl := s.shared.Catalog.Find(args)
	if err := s.batch.ReadDerived(func(int64) error { return s.Reauthorize(decl, args) }); err != nil {
		return err
	}
	return s.shared.Search.Cursor(s.ctx, s.searchCall(s.Account(), decl, args), w)
}

// searchCall describes a command that account a runs. A query can reveal any key that its index covers.
func (s *Session) searchCall(a *users.Account, decl *spec.Command, args [][]byte) search.Call {
	return search.Call{Args: args, User: a.Name, Authorize: func(def *schema.Definition) error {
		if a.Permissions().AllowsPrefixes(decl, args, def.Prefixes, permission.Reading) {
			return nil
		}
		s.LogDenial(acl.Entry{Reason: acl.DeniedKey, User: a.Name, Object: def.Name})
		return schema.ErrNoPermission
	}}
}

// queueSearch checks whether a command fits the searches of the open transaction. cmd is nil for a data command.
func (s *Session) queueSearch(decl *spec.Command, cmd *Command) error {
	t, searches := s.txn, cmd != nil && cmd.Searches
	switch {
	case searches && t.Writes, t.Reader != nil && cmd == nil && decl.Kind == spec.Write:
		return errSearchWithWrites
	case searches && s.shared.Machine.Shards().Sharded():
		return search.ErrShardedTransaction
	case searches:
		t.Reader = func(p *api.Content, now int64, w *resp.Writer) error { return s.readWithSearches(t, p, now, w) }
	}
	return nil
}

// readWithSearches runs the data commands p of t and its searches on one view. The searches keep their replies.
func (s *Session) readWithSearches(t *pipeline.Transaction, p *api.Content, now int64, w *resp.Writer) error {
	var calls []search.Call
	var queued []*queuedCommand
	t.EachLocal(s.Account(), func(q *pipeline.Queued, a *users.Account) {
		if c := q.Local.(*queuedCommand); c.cmd != nil && c.cmd.Searches {
			calls, queued = append(calls, s.searchCall(a, q.Decl, q.Args)), append(queued, c)
		}
	})
	replies, err := s.shared.Search.ReadTransaction(s.ctx, search.Transaction{Data: p, Calls: calls}, now, w)
	for i, reply := range replies {
		queued[i].prepared = reply
	}
	return err
}

// prepareIndexCommand runs before a data command on the definitions. It refuses an index for which there is no memory.
func (s *Session) prepareIndexCommand(decl *spec.Command) error {
	if s.Trusted() {
		return nil
	}
	if shards := s.ShardState(); s.txn == nil && shards.Sharded() && !shards.IsHome() && s.shared.Home.Silence() == 0 {
		// A flush of the home group drops the indexes without waiting for the other groups. If the home group is down,
		// a read uses this group's copy, and a write fails later.
		if s.batch.Flush(); s.shared.Home.TrySync(s.ctx) == nil {
			_, _ = s.shared.Replicator.FollowerBarrier(s.ctx)
		}
	}
	if decl.Name != "FT.CREATE" && decl.Name != "FT.ALTER" {
		return nil
	}
	bare, skip := decl.Bare()
	args := s.args[skip:]
	if s.txn == nil {
		s.batch.Flush() // the pipeline may have written the documents
	}
	if s.txn == nil && decl.Name == "FT.CREATE" {
		if err := s.awaitName(string(args[1])); err != nil {
			return err
		}
	}
	return s.shared.Search.Admit(s.ctx, args, func(def *schema.Definition) bool {
		return s.Account().Permissions().AllowsPrefixes(bare, args, def.Prefixes, permission.Reading)
	})
}
