package groups

import (
	"context"
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/shard"
)

// census holds the slot owners as the reachable groups report them, which may be newer than this group's
// hints.
type census struct {
	// owners has the owner of each slot, counting a move as soon as it has passed its commit point.
	owners shard.Table
	// taken has the owner of each slot, counting a move only once its target has taken the slots. Only this table is
	// safe to gossip.
	taken   shard.Table
	reports map[string]*report // of the active groups that answered
}

// takeCensus asks every group but except which slots it owns.
func (a *admin) takeCensus(ctx context.Context, s *shard.State, except string) census {
	reports := make([]report, len(s.Groups))
	eachGroup(s.Groups, func(i int) (err error) {
		if name := s.Groups[i].Name; name != except {
			reports[i], err = topicReport.Call(ctx, a.callUnlessDown, name, reportRequest{Owners: true})
		}
		return err
	})
	c := census{owners: s.Owners, taken: s.Owners, reports: make(map[string]*report)}
	for i := range reports {
		r := &reports[i]
		if r.Status != shard.Active || !r.Owners.Valid() {
			continue
		}
		c.reports[r.Name], c.owners, c.taken = r, c.owners.Merge(r.Owners), c.taken.Merge(r.Owners)
		if m := r.Move; m != nil && m.Phase == shard.Given && m.Slots.Valid() {
			given := shard.Move{Slots: m.Slots, Target: m.Target, Epoch: r.Owners.MaxEpoch(m.Slots) + 1}
			c.owners = c.owners.Merge(shard.Table{given.Result()})
		}
	}
	return c
}

// checkEmpty returns nil if the other groups account for all slots, so that the named group has none.
func (c *census) checkEmpty(name string) error {
	if n := c.owners.Of(name).Count(); n > 0 {
		return fmt.Errorf("group %s does not answer, and owns %d of the slots: start or recover it, or give up its keys by replacing it with an empty group (RAFT.GROUP ADD %[1]s RAFT-ADDR FORCE)", name, n)
	}
	for _, span := range c.owners {
		if c.reports[span.Group] == nil {
			return fmt.Errorf("group %s does not answer, and neither does group %s, which may have given it slots", name, span.Group)
		}
	}
	return nil
}

// staysEmpty reports whether no group can still give slots to a group that is draining in the given revision.
func (c *census) staysEmpty(name string, revision uint64) bool {
	for _, r := range c.reports {
		if r.Revision != revision || r.Move != nil && r.Move.Target == name {
			return false
		}
	}
	return true
}

// callUnlessDown is like callWithTimeout, but does not wait for an election in a group that is known to be down.
func (g *gossip) callUnlessDown(ctx context.Context, group, topic string, request []byte) ([]byte, error) {
	if !slices.Contains(g.liveness.down(), group) {
		return g.callWithTimeout(ctx, group, topic, request)
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	return g.callOnce(ctx, group, topic, request)
}
