package groups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/time/rate"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm/shard"
)

// recoveryGap is added to the directory's revision when a recovered home group returns, so that the new
// revision is higher than any in the log entries that it lost.
const recoveryGap = 1 << 20

// run completes admissions, recoveries and removals.
func (a *admin) run(ctx context.Context) {
	if err := a.becomeGroup(ctx); err != nil && ctx.Err() == nil {
		a.Log.Error("--group does not match this node's data", "group", a.Name, "error", err)
	}
	started, warn := time.Now(), rate.Sometimes{Interval: time.Minute}
	var work func(context.Context) error
	for a.await(ctx, func() bool { work = a.pendingWork(); return work != nil }) {
		began := time.Now()
		err := work(ctx)
		if starting := errors.Is(err, api.ErrNoLeader) && time.Since(started) < callTimeout; err != nil && ctx.Err() == nil && !starting {
			warn.Do(func() { a.Log.Warn("cannot finish adding, recovering or removing a group; retrying", "reason", err) })
		}
		if _, refused := errors.AsType[*api.RefusedError](err); refused { // checking an admission is costly
			sleep.For(ctx, min(10*time.Since(began), 10*maxMeasureTime))
		}
		sleep.For(ctx, pollInterval)
	}
}

func (a *admin) pendingWork() func(context.Context) error {
	switch s := a.state(); {
	case s.Status == shard.Waiting && len(a.Home) > 0:
		return a.requestAdmission
	case s.Status == shard.Recovered:
		return a.reinstate
	case s.IsHome() && s.Status == shard.Active && slices.ContainsFunc(s.Groups, isLeaving):
		return a.removeDrained
	}
	return nil
}

// isLeaving reports whether g is being removed. The home group can be drained, but stays even without
// slots.
func isLeaving(g shard.Group) bool { return g.Draining && g.Name != shard.Home }

func (a *admin) requestAdmission(ctx context.Context) error {
	self, _, _ := a.Replica.Leader()
	_, err := topicJoin.Call(ctx, a.at(a.Home...), shard.Home, self.Raft)
	return err
}

// removeDrained deletes the groups that have given away all their slots.
func (a *admin) removeDrained(ctx context.Context) (failure error) {
	s := a.state()
	for _, g := range s.Groups {
		if !isLeaving(g) || len(s.Owners.Of(g.Name)) > 0 {
			continue
		}
		owners, err := a.ownersWithout(ctx, s, g.Name)
		if owners == nil {
			failure = errors.Join(failure, err)
			continue
		}
		if err := a.mu.Lock(ctx); err != nil {
			return err
		}
		defer a.mu.Unlock()
		if a.state().Revision != s.Revision {
			return nil
		}
		next := shard.Map{Directory: s.Directory, Owners: owners}
		next.Delete(g.Name)
		if err = a.configure(ctx, next); err == nil {
			a.Log.Info("removed a group; its nodes can be stopped", "group", g.Name)
		}
		return err
	}
	return failure
}

// ownersWithout returns the slot owners once the named draining group has no slots and cannot receive any,
// and nil until then. A group that knows of its removal accepts no new move, so its own report suffices. If
// it does not answer, the other groups must account for all slots.
func (a *admin) ownersWithout(ctx context.Context, s *shard.State, name string) (shard.Table, error) {
	r, err := topicReport.Call(ctx, a.callOnce, name, reportRequest{Owners: true})
	if err == nil {
		if r.Status != shard.Active || r.Revision != s.Revision || r.Moving || len(r.Slots) > 0 {
			return nil, nil
		}
		return r.Owners, nil
	}
	c := a.takeCensus(ctx, s, name)
	if err := c.checkEmpty(name); err != nil || !c.staysEmpty(name, s.Revision) {
		return nil, err
	}
	return c.taken, nil
}

// checkReplacement returns an error unless the group that sent r may replace the group of the same name.
func (a *admin) checkReplacement(ctx context.Context, c api.GroupChange, r *report) error {
	if _, err := topicReport.Call(ctx, a.callOnce, c.Name, reportRequest{}); err == nil {
		return fmt.Errorf("the cluster already has a running group named %s", c.Name)
	}
	if r.Status == shard.Waiting && !c.Force {
		return fmt.Errorf("group %s is down; to give up its keys and replace it with this empty group, run RAFT.GROUP ADD %[1]s %s FORCE", c.Name, c.Raft)
	}
	return nil
}

// checkRemoval returns an error if the group is down and may own slots. It also fails for a recovered group
// that has yet to take slots it was given: their source may have to send them again, and a draining group
// would refuse them.
func (a *admin) checkRemoval(ctx context.Context, name string) error {
	s := a.state()
	if _, err := topicReport.Call(ctx, a.callUnlessDown, name, reportRequest{}); err != nil {
		c := a.takeCensus(ctx, s, name)
		return c.checkEmpty(name)
	}
	if g, _ := s.Group(name); !g.Replacement || g.Draining {
		return nil
	}
	for _, source := range s.Groups {
		r, err := topicReport.Call(ctx, a.callOnce, source.Name, reportRequest{})
		if err != nil {
			return err
		}
		if r.Move != nil && r.Move.Target == name && r.Move.Phase == shard.Given {
			return fmt.Errorf("group %s has yet to take slots %s from group %s; try again", name, r.Move.Slots, source.Name)
		}
	}
	return nil
}

// readmitHome lists a recovered home group under its new UUID, in the newest directory that any group has.
func (a *admin) readmitHome(ctx context.Context, c api.GroupChange, next *shard.Map) error {
	if c.Op != api.AddGroup || c.Name != shard.Home {
		return a.errNotReadmitted()
	}
	if err := a.catchUpWithSecret(ctx); err != nil {
		return fmt.Errorf("this group lacks the cluster secret, and cannot replace it: %w", err)
	}
	for next.Revision = 0; next.Revision != a.state().Revision; {
		next.Directory = a.state().Directory
		var failure error
		for _, g := range next.Groups {
			if g.Name == shard.Home {
				continue
			}
			if err := a.exchange(ctx, g.Name); err != nil {
				failure = fmt.Errorf("%w; it may know of groups that the home group has lost, so start it, or add FORCE", err)
			}
		}
		if failure != nil && !c.Force && next.Revision == a.state().Revision {
			return failure
		}
	}
	if err := a.checkLostUsers(ctx, c.Force); err != nil {
		return err
	}
	next.Put(shard.Group{Name: shard.Home, ID: a.Machine.ClusterID(), Replacement: true})
	next.Plan = rebalance(&next.Directory)
	next.Revision += recoveryGap
	return nil
}

func (a *admin) errNotReadmitted() error {
	if a.Machine.Promotion() != nil {
		return fmt.Errorf("group %s was promoted, and serves no keys until raftkv promote has finished; run it again if it was interrupted", a.state().Self)
	}
	self, _, _ := a.Replica.Leader()
	return fmt.Errorf("group %s was recovered, and serves no keys until you run RAFT.GROUP ADD %[1]s %s in the home group", a.state().Self, self.Raft)
}
