package span

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/resp/spec"
	"github.com/raftkv/raftkv/server/internal/acl"
	"github.com/raftkv/raftkv/server/internal/route"
	"github.com/raftkv/raftkv/server/internal/router"
	"github.com/raftkv/raftkv/server/session"
)

// Prepare implements session.Spanner.
func (r *Runner) Prepare(s *session.Session, decl *spec.Command, args [][]byte) (*spec.Command, [][]byte, error) {
	if id, needed := r.Home.NeedsLoan(decl, args); needed {
		if err := r.borrowSession(s, id, decl, args); err != nil {
			return decl, args, err
		}
	}
	if r.Groups != nil && !s.Routes() { // for a plain client, the router handles slot moves itself
		r.holdMoves(decl.Reach)
	}
	if decl.Runs == spec.BySHA && s.ShardState().Sharded() && (s.Routes() || s.Port().Routed) {
		decl, args = r.supplyScript(s, decl, args)
	}
	return decl, args, nil
}

// holdMoves pauses slot moves for a command such as DBSIZE or SCAN, which a cluster client sends to one group after
// another. A slot that moved in between would be missed or seen twice.
func (r *Runner) holdMoves(reach spec.Reach) {
	switch reach {
	case spec.CountsKeys:
		r.Groups.HoldMoves(api.CountHold)
	case spec.ListsKeys, spec.ScansKeys, spec.FlushesKeys:
		r.Groups.HoldMoves(api.ScanHold)
	}
}

// borrowSession borrows a RAFT.ONCE session from the home group, so that this group can use it. It does nothing if the
// command belongs to another group. After an error that clients retry, the rest of the pipeline's commands for the slot
// fail too, so that they cannot overtake the retry.
func (r *Runner) borrowSession(s *session.Session, id uint64, decl *spec.Command, args [][]byte) error {
	s.Batch().Flush()
	gate, c := &s.Batch().Gate, route.NewCommand(decl, args)
	if c.CrossSlot != nil {
		return c.CrossSlot
	}
	if c.Keyed {
		if here, err := gate.CheckSlot(c.Slot); !here {
			return err
		}
		if err := gate.Refusal(c.Slot); err != nil {
			return err
		}
	}
	err := r.Home.Borrow(s.Context(), id)
	if err != nil && c.Keyed && !errors.Is(err, resp.ErrNoSession) {
		gate.Refuse(c.Slot, err)
	}
	return err
}

// supplyScript turns an EVALSHA whose script this group lacks into an EVAL, if another group has the script.
func (r *Runner) supplyScript(s *session.Session, decl *spec.Command, args [][]byte) (*spec.Command, [][]byte) {
	bare, skip := decl.Bare()
	name := args[skip+1]
	if _, cached := r.Machine.ScriptText(name); cached {
		return decl, args
	}
	if key, keyed := spec.FirstKey(decl, args); keyed && s.CheckSlot(resp.Slot(key)) != nil {
		s.Batch().AwaitScripts() // the group that owns the slot will search all groups for the script
		return decl, args
	}
	s.Batch().Flush() // an earlier command in the batch may cache the script
	text, found := r.Machine.ScriptText(name)
	if !found {
		_ = s.Batch().UseRouter(nil, func(ctx context.Context, c *router.Client, caller router.Caller) error {
			text, found = c.FindScript(ctx, caller, name)
			return nil
		})
	}
	if !found {
		return decl, args
	}
	withText := slices.Clone(args)
	withText[skip], withText[skip+1] = []byte(strings.Replace(bare.Name, "SHA", "", 1)), text
	if eval, err := r.Machine.Lookup(withText); err == nil && s.Account().Check(eval, withText).Reason == acl.Allowed {
		return eval, withText
	}
	return decl, args
}
