package groups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/system"
)

// admin changes the directory. This file handles the operator's requests, which run on the home group's
// leader, and lifecycle.go does the background work.
type admin struct {
	*gossip
	mu       task.Mutex // serializes changes
	secretMu task.Mutex // keeps changes out while a secret is distributed; acquired after mu
	losses   lossList
}

// Change implements api.Groups.
func (c *Coordinator) Change(ctx context.Context, change api.GroupChange) error {
	s := c.state()
	if s.Status != shard.Active && !s.IsHome() {
		return api.Refusef("group %s is %s: run this command on a node of the home group", s.Self, s.Status)
	}
	ctx, cancel := context.WithTimeout(ctx, 5*callTimeout+c.LeaderWait)
	defer cancel()
	revision, err := topicChange.Call(ctx, c.Call, shard.Home, change)
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		// Wait until List reflects the change. A removed group without slots must be gone from it.
		c.await(ctx, func() bool {
			s := c.state()
			g, _ := s.Group(change.Name)
			return s.Revision >= revision && (!isLeaving(g) || len(s.Owners.Of(g.Name)) > 0)
		})
	}
	return err
}

// handleJoin admits a group at its own request.
func (a *admin) handleJoin(ctx context.Context, h header, addr string) (revision uint64, err error) {
	if s := a.state(); s.Has(h.From, h.FromID) { // a repeated request must not undo a removal
		return s.Revision, nil
	}
	if _, required := a.Machine.Tokens(); required {
		return 0, fmt.Errorf("the cluster requires join tokens, so an operator must run RAFT.GROUP ADD %s %s", h.From, addr)
	}
	return a.handleChange(ctx, h, api.GroupChange{Op: api.AddGroup, Name: h.From, Raft: addr})
}

func (a *admin) handleChange(ctx context.Context, _ header, c api.GroupChange) (revision uint64, err error) {
	if err := a.mu.Lock(ctx); err != nil {
		return 0, err
	}
	defer a.mu.Unlock()
	if err := a.secretMu.Lock(ctx); err != nil {
		return 0, err
	}
	defer a.secretMu.Unlock()
	if err := a.Replica.Barrier(ctx); err != nil {
		return 0, err
	}
	s := a.state()
	next := shard.Map{Directory: s.Directory}
	switch {
	case !s.IsHome():
		err = fmt.Errorf("this is group %s, not the home group", s.Self)
	case s.Status == shard.Retired:
		err = errors.New("this home group was replaced by a recovered one")
	case c.Op == api.AddPromoted:
		if err = a.readmitPromoted(ctx, c, &next); err == errUnchanged {
			return s.Revision, nil
		}
	case !s.Has(shard.Home, a.Machine.ClusterID()):
		err = a.readmitHome(ctx, c, &next)
	case c.Op == api.AddGroup:
		err = a.add(ctx, c, &next)
	case !s.Sharded():
		err = errors.New("the cluster has only one group")
	case c.Op == api.CancelChanges:
		a.cancel(ctx, s, &next.Directory)
	default:
		if err = reassign(s, c, &next.Directory); err == nil && c.Op == api.RemoveGroup {
			err = a.checkRemoval(ctx, c.Name)
		}
		if err == nil {
			err = a.replan(ctx, c, &next.Directory)
		}
	}
	if err != nil {
		return 0, errors.New(err.Error()) // not wrapped: another group's ErrNoLeader would make the caller retry
	}
	if err := a.configure(ctx, next); err != nil {
		return 0, err
	}
	a.Log.Info("changed the groups", "change", c.Op, "group", c.Name)
	return next.Revision + 1, nil
}

// configure commits an edited directory as the next revision. It fails if the directory has changed since
// it was read.
func (a *admin) configure(ctx context.Context, next shard.Map) error {
	next.Revision++
	return a.commit(ctx, shard.Step{Op: shard.Configure, Map: next})
}

// replan rebalances an edited directory, and checks that the groups can carry out the new plan. With FORCE,
// the moves that the change adds are forced too.
func (a *admin) replan(ctx context.Context, c api.GroupChange, d *shard.Directory) error {
	s, balanced := a.state(), rebalance(d)
	d.Plan = make(shard.Table, 0, len(balanced))
	for span, old := range balanced.Join(s.Plan) {
		span.Force = span.Force || c.Force && (old.Group != span.Group || c.Op == api.AddGroup && span.Group == c.Name)
		d.Plan = d.Plan.Append(span)
	}
	if a.Machine.Version() >= feature.MoveOrigins {
		d.Origin = origins(&s.Map, d.Plan)
	}
	return a.checkPlan(ctx, c, d)
}

// cancel assigns every slot to its current owner in the plan. It first pauses all moves, because the new
// plan would reverse a move that finished in the meantime. A group that does not answer, or runs an older
// binary, does not pause, so its move may be reversed.
func (a *admin) cancel(ctx context.Context, s *shard.State, d *shard.Directory) {
	eachGroup(s.Groups, func(i int) error {
		_, err := topicStop.Call(ctx, a.callOnce, s.Groups[i].Name, s.Revision)
		return err
	})
	d.Plan = withdraw(d.Plan, a.takeCensus(ctx, s, "").owners, func(string) bool { return true })
	for _, g := range s.Groups {
		if isLeaving(g) || len(d.Plan.Of(g.Name)) > 0 {
			g.Draining = false
			d.Put(g)
		}
	}
}

// add admits a new group, cancels a removal, or replaces a group.
func (a *admin) add(ctx context.Context, c api.GroupChange, next *shard.Map) error {
	if err := shard.CheckName(c.Name); err != nil {
		return err
	}
	if !system.ConfinesToSlot(a.Machine.Setting(system.CrossSlot)) {
		return shard.ErrCrossSlotAllowed
	}
	if err := cmp.Or(a.checkForwarding(a.forwardingNode()), a.checkLinks()); err != nil {
		return err
	}
	old, exists := next.Group(c.Name)
	if c.Name == shard.Home {
		if !old.Draining && !old.Replacement {
			return errors.New("the first group is named home: choose another name")
		}
		old.Draining = false
		next.Put(old)
		return a.replan(ctx, c, &next.Directory)
	}
	r, err := topicReport.Call(ctx, a.at(c.Raft), c.Name, reportRequest{})
	g := shard.Group{Name: c.Name, ID: r.ID, Replacement: exists && (old.ID != r.ID || old.Replacement)}
	switch {
	case err != nil:
	case r.Name != c.Name:
		err = fmt.Errorf("%s is not a node of group %s: start the group's nodes with --group %[2]s and empty data directories", c.Raft, c.Name)
	case a.checkForwarding(r.Forwarding) != nil:
		err = a.checkForwarding(r.Forwarding)
	case r.Status != shard.Waiting && r.Cluster != a.state().Cluster:
		err = fmt.Errorf("group %s belongs to another cluster", c.Name)
	case exists && old.ID == r.ID:
	case exists && (r.Status == shard.Waiting || r.Status == shard.Recovered):
		err = a.checkReplacement(ctx, c, &r)
	case r.Status != shard.Waiting:
		err = fmt.Errorf("group %s was removed: start its nodes again with empty data directories", c.Name)
	case !a.state().Sharded():
		err = a.awaitMembers(ctx)
	}
	next.Put(g)
	next.Peers = []shard.Peer{r.Peer}
	if exists && old.ID != r.ID { // skip the checks, which must not delay a recovery
		next.Plan = rebalance(&next.Directory)
	} else if err == nil {
		err = a.replan(ctx, c, &next.Directory)
	}
	if err == nil && old.ID != r.ID {
		err = a.shareWithNewGroup(ctx, c)
	}
	if err == nil {
		err = a.raiseNewGroup(ctx, c, &r)
	}
	return err
}

// awaitMembers waits until all members of this group have stored the applied entries. A member that missed
// the first ADD would serve all slots if the group were recovered from it.
func (a *admin) awaitMembers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	self, _, _ := a.Replica.Leader()
	for applied := a.Machine.Applied().Index; ; sleep.For(ctx, announceInterval) {
		members := a.Replica.Members()
		i := slices.IndexFunc(members, func(m api.MemberStatus) bool {
			return m.ID != self.ID && (!m.Alive || m.Missed || m.Heard.Index < applied)
		})
		if i < 0 {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("node %s is down or behind, and would not learn that the cluster is sharded: let it catch up, or remove it", members[i].ID)
		}
	}
}

// checkForwarding refuses a node, which may be "", that has a port for plain clients and cannot route for them yet.
func (a *admin) checkForwarding(node string) error {
	if node == "" || a.Machine.Version() >= feature.Routing {
		return nil
	}
	return fmt.Errorf("node %s forwards commands or acts as a Sentinel, which with several groups needs cluster version %d: "+
		"finalize with raftkv upgrade, or restart the node with only its cluster port", node, feature.Routing)
}

// reassign applies a change other than AddGroup to d.
func reassign(s *shard.State, c api.GroupChange, d *shard.Directory) error {
	g, exists := d.Group(c.Name)
	switch {
	case c.Op != api.RemoveGroup && !c.Slots.Valid():
		return errors.New("invalid or out of range slot")
	case c.Op == api.UnpinSlots:
		d.Plan = amend(d.Plan, []shard.Range{c.Slots}, func(a *shard.Assignment) { a.Pinned = false })
	case !exists:
		return fmt.Errorf("no such group %.64q", c.Name)
	case c.Op == api.PinSlots && g.Draining:
		return fmt.Errorf("group %s is being removed", g.Name)
	case c.Op == api.PinSlots:
		d.Plan = d.Plan.Set(shard.Span{Slots: c.Slots, Assignment: shard.Assignment{Group: g.Name, Pinned: true, Force: c.Force}})
	case c.Op != api.RemoveGroup:
		return fmt.Errorf("unknown change %.32q", c.Op)
	case !slices.ContainsFunc(d.Groups, func(other shard.Group) bool { return other != g && !other.Draining }):
		return fmt.Errorf("no other group could take the slots of group %s", g.Name)
	default:
		g.Draining = true
		d.Put(g)
		d.Plan = withdraw(d.Plan, s.Owners, func(target string) bool { return target == g.Name })
		d.Plan = rebalance(d)
		d.Plan = amend(d.Plan, s.Owners.Of(g.Name).Ranges(), func(a *shard.Assignment) { a.Force = c.Force })
	}
	return nil
}
