package groups

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
)

// Contacts lists the groups of a sharded cluster without contacting them.
func (c *Coordinator) Contacts() (all []api.GroupContact) {
	s := c.state()
	if !s.Sharded() {
		return nil
	}
	for _, g := range s.Groups {
		contact := api.GroupContact{Name: g.Name}
		peer, _ := s.Peer(g.Name)
		for _, n := range peer.Nodes {
			if n.ID == peer.Leader {
				contact.RESP = slices.Insert(contact.RESP, 0, n.RESP)
			} else {
				contact.RESP = append(contact.RESP, n.RESP)
			}
		}
		all = append(all, contact)
	}
	return all
}

// Losses returns this node's api.GroupStatus.Losses.
func (c *Coordinator) Losses() []string { return c.admin.losses.list() }

// Serving returns the other groups that have a quorum. It calls all their nodes at once, because the last
// known leader may be in the region that was lost.
func (c *Coordinator) Serving(ctx context.Context) (names []string) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, peer := range c.state().Peers {
		ctx, found := context.WithCancel(ctx)
		defer found()
		for _, n := range peer.Nodes {
			wg.Go(func() {
				if r, err := topicReport.Call(ctx, c.at(n.Raft), peer.Name, reportRequest{}); err == nil && r.Name == peer.Name {
					found()
					mu.Lock()
					defer mu.Unlock()
					names = append(names, peer.Name)
				}
			})
		}
	}
	wg.Wait()
	return names
}

// readmitPromoted lists promoted groups, and this one if it was promoted, under their new UUIDs. Unlike ADD, it
// never calls their old addresses, where each call would time out. It also starts from the newest directory
// that any of them has, because their logs were cut at different points.
func (a *admin) readmitPromoted(ctx context.Context, c api.GroupChange, next *shard.Map) error {
	addrs := c.Promoted
	call := func(ctx context.Context, group, topic string, request []byte) ([]byte, error) {
		if addr, promoted := addrs[group]; promoted {
			return a.at(addr)(ctx, group, topic, request)
		}
		return a.callOnce(ctx, group, topic, request)
	}
	homeIsNew := !a.state().Has(shard.Home, a.Machine.ClusterID())
	if homeIsNew && a.Machine.Promotion() == nil {
		return a.errNotReadmitted()
	}
	reports, err := a.promotedReports(ctx, addrs, call)
	if err == nil && homeIsNew {
		err = a.adoptNewestDirectory(ctx, c)
	}
	if err == nil && homeIsNew {
		err = a.compareUsers(ctx, call, c.Force)
	}
	if err != nil {
		return err
	}
	next.Directory = a.state().Directory
	for _, r := range reports {
		switch old, listed := next.Group(r.Name); {
		case !listed, old.ID == r.ID: // it was removed or never added, or this is a repeated request
		case old.ID != r.Replaces || r.Status != shard.Waiting && r.Cluster != a.state().Cluster:
			return fmt.Errorf("the group at %s was not promoted from this cluster's group %s; if it replaces a promoted learner that was lost, run RAFT.GROUP ADD %[2]s %[1]s", addrs[r.Name], r.Name)
		default:
			next.Put(shard.Group{Name: r.Name, ID: r.ID, Replacement: true})
			next.Peers = append(next.Peers, r.Peer)
		}
	}
	if homeIsNew {
		next.Put(shard.Group{Name: shard.Home, ID: a.Machine.ClusterID(), Replacement: true})
		next.Revision += recoveryGap
	} else if len(next.Peers) == 0 {
		return errUnchanged
	}
	next.Plan = rebalance(&next.Directory)
	return nil
}

// errUnchanged means that a change is in effect already.
var errUnchanged = errors.New("nothing to change")

// promotedReports asks each promoted group for its report, and learns the directories that are newer.
func (a *admin) promotedReports(ctx context.Context, addrs map[string]string, call api.CallFunc) (reports []report, err error) {
	for _, name := range slices.Sorted(maps.Keys(addrs)) {
		r, err := topicReport.Call(ctx, call, name, reportRequest{})
		switch {
		case err != nil:
		case r.Name != name || name == shard.Home || r.Replaces == "":
			err = fmt.Errorf("%s is not a node of the promoted group %.32s", addrs[name], name)
		case r.Revision > a.state().Revision:
			err = a.exchangeBy(ctx, call, name)
		}
		if err != nil {
			return nil, err
		}
		reports = append(reports, r)
	}
	return reports, nil
}

// adoptNewestDirectory learns the directories of the groups that were not promoted.
func (a *admin) adoptNewestDirectory(ctx context.Context, c api.GroupChange) error {
	for revision, first := uint64(0), true; first || revision != a.state().Revision; first = false {
		s := a.state()
		revision = s.Revision
		for _, g := range s.Groups {
			if _, skip := c.Promoted[g.Name]; skip || g.Name == shard.Home {
				continue
			}
			if err := a.exchange(ctx, g.Name); err != nil && !c.Force {
				return fmt.Errorf("%w; start it, or promote its learners too", err)
			}
		}
	}
	return nil
}

// compareUsers is like checkLostUsers, but only reports lost changes, unless they affect the caller's own user.
func (a *admin) compareUsers(ctx context.Context, call api.CallFunc, force bool) error {
	request := usersRequest{Revision: a.Machine.UsersRevision(), Author: api.AuthorOf(ctx)}
	for _, g := range a.state().Groups {
		if g.Name == shard.Home {
			continue
		}
		switch r, err := topicUsers.Call(ctx, call, g.Name, request); {
		case err != nil && !force:
			return err
		case r.AuthorChanged:
			return fmt.Errorf("group %s knows of a change to your user that the home group has lost; log in as another user", g.Name)
		case r.Newer:
			a.Log.Warn("the promotion lost changes to the users that another group had received; repeat them", "group", g.Name)
			a.losses.add("lost changes to the users that group " + g.Name + " had received; check ACL LIST")
		}
	}
	return nil
}

// learnerProgress tracks whether a group's learners have stored its latest change of owners.
type learnerProgress struct {
	mu     sync.Mutex
	owners shard.Table // guarded by mu
	index  uint64      // guarded by mu; a log index at or after the change to owners
}

// learnersLackMoves reports whether this group has learners, and none of them is known to have stored the
// arrival of its slots. A promotion would then need the sources' copies.
func (c *Coordinator) learnersLackMoves(s *shard.State) (lacking bool) {
	p := &c.learners
	p.mu.Lock()
	defer p.mu.Unlock()
	if own := s.Owners.Of(s.Self); !slices.Equal(own, p.owners) {
		p.owners, p.index = own, c.Machine.Applied().Index
	}
	for _, m := range c.Replica.Members() {
		if m.IsLearner() && m.Heard.Index >= p.index {
			return false
		}
		lacking = lacking || m.IsLearner()
	}
	return lacking
}
