package session

import (
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/shard/gather"
)

// gatherGroups replaces a data command that is declared Gathers, if this node's group does not have all keys. A command
// that another node has forwarded is left to the state machine, which refuses it, because its user is unknown here.
func (s *Session) gatherGroups(c *call) outcome {
	if s.shared.Gatherer == nil || s.Trusted() || !s.shared.Machine.ShardsOrWaiting(s.shared.Group).Sharded() {
		return proceed
	}
	if s.txn != nil || c.decl.Prefix != nil {
		return s.fail(c, spec.ErrGathersInUnit)
	}
	decl := c.decl
	c.cmd = &Command{Command: *decl, Run: func(s *Session, args [][]byte, w *resp.Writer) error {
		var parts [][]byte
		err := s.ReadDerived(func(now int64) (err error) {
			if err = s.Reauthorize(decl, args); err == nil { // the barrier may have changed the users
				request := gather.Request{DB: s.db(), Args: args, Permissions: s.Account().Permissions().Encode()}
				parts, err = s.shared.Gatherer.Gather(s.Context(), request, now)
			}
			return err
		})
		if err != nil {
			return err
		}
		return s.shared.Machine.MergeParts(args, parts, w)
	}}
	return proceed
}
