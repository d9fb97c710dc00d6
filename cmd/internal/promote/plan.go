package promote

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/shard"
)

// plan chooses the learner to promote in each group, or returns the reason to refuse. It contacts no node.
func (f *Flags) plan(groups []*group) error {
	for _, g := range groups {
		if err := g.plan(f.without(g), f.acceptsMinority()); err != nil && g.nodes[0].isSharded() {
			return fmt.Errorf("group %s: %w", g.name, err)
		} else if err != nil {
			return err
		}
	}
	return f.checkGroups(groups)
}

// without returns the IDs that --without names in g.
func (f *Flags) without(g *group) (ids []string) {
	for _, name := range f.Without {
		if group, id, qualified := strings.Cut(name, "/"); qualified && group == g.name {
			ids = append(ids, id)
		} else if !qualified && g.name == shard.Home {
			ids = append(ids, name)
		}
	}
	return ids
}

func (f *Flags) acceptsMinority() bool { return slices.Contains(f.Accept, "minority") }

func (g *group) plan(without []string, minority bool) error {
	isStranded := func(n *node) bool {
		return n.Followed && slices.Contains(without, n.Promotion.Node) && !n.HasLeader && !n.ReachesQuorum()
	}
	if i := slices.IndexFunc(g.nodes, func(n *node) bool { return isPromoted(n) && !isStranded(n) }); i >= 0 {
		return g.resume(g.nodes[i])
	}
	// A stranded node has newer data than the learners that are still in the cluster before it.
	newest := g.nodes[max(0, slices.IndexFunc(g.nodes, isStranded))]
	g.old = newest.Cluster
	var answering []string
	for _, n := range g.nodes {
		if n.Role == api.Retired && !n.Standby {
			return errLeftBehind(n)
		}
		if n.Index == 0 && n.Cluster != "" && !n.IsLearner() && !n.Role.HasLeft() {
			return emptyError{n}
		}
		if err := n.CheckPromotion(g.ids(), without, minority); err != nil {
			return err
		}
		if n.Cluster != g.old && isStranded(newest) && newest.awaits(n) {
			continue
		}
		if n.Cluster != g.old {
			return fmt.Errorf("%s and %s belong to different clusters", newest.name(), n.name())
		}
		ids, _ := n.Voters()
		answering = append(answering, ids...)
		if n.Problem == "" && (g.first == nil || compareLogs(n, g.first) > 0) {
			g.first = n
		}
	}
	if g.first == nil {
		return fmt.Errorf("no learner can be promoted: %s %s", newest.name(), newest.Problem)
	}
	for _, n := range g.nodes {
		if n.Cluster == g.old && compareLogs(n, g.first) > 0 {
			g.warnf("%s has a longer log, up to index %d, but %s.", n.name(), n.Index, n.Problem)
		}
	}
	g.warnOfLostLearners(without, isStranded(newest))
	answering = slices.Compact(slices.Sorted(slices.Values(answering)))
	if reached, silent := g.first.Voters(); 2*len(answering) > len(reached)+len(silent) {
		return fmt.Errorf("the old quorum still answers: the learners reach the voters %s", strings.Join(answering, ", "))
	} else if len(answering) > 0 && !isStranded(newest) { // the voters next to a stranded node all take part
		g.warnf("These voters still answer, and may have writes that the learners lack: %s. To keep those, use raftkv recover on a voter instead.", strings.Join(answering, ", "))
	}
	return nil
}

// warnOfLostLearners warns of the writes that an earlier promotion has acknowledged. A learner that has missed its
// notice does not know whether there was one.
func (g *group) warnOfLostLearners(without []string, stranded bool) {
	switch gone := strings.Join(without, ", "); {
	case stranded || slices.ContainsFunc(g.nodes, func(n *node) bool { return n.Standby }):
		g.warnf("This replaces an earlier promotion, which may have acknowledged writes that only these nodes have: %s. "+
			"Those writes are lost. To keep them, start these nodes instead, and finish that promotion.", gone)
	case len(without) > 0:
		g.warnf("If an earlier run has promoted one of these nodes, the writes that it has acknowledged since are lost: %s.", gone)
	}
}

// isPromoted reports whether n is in a cluster that a promotion has created, and that has not failed back.
func isPromoted(n *node) bool {
	if n.Promotion == nil || n.IsLearner() || n.Role.HasLeft() {
		return false
	}
	first := n.member(n.Promotion.Node)
	return first != nil && first.Voter
}

// resume plans to finish the promotion that has made first a member of a new cluster.
func (g *group) resume(first *node) error {
	g.first, g.isPromoted, g.old = first, true, first.Promotion.Replaces
	for _, n := range g.nodes {
		switch {
		case n.Cluster == first.Cluster && n.IsLearner():
			return fmt.Errorf("%s is a voter of the cluster of the learner %s; name only learners", first.name(), n.name())
		case n.Cluster != first.Cluster && n.Cluster != g.old && !first.awaits(n):
			return fmt.Errorf("%s and %s belong to different clusters", first.name(), n.name())
		case first.member(n.Self.ID) == nil:
			return errLeftBehind(n)
		}
	}
	return nil
}

// awaits reports whether n's cluster has asked other to follow it.
func (n *node) awaits(other *node) bool {
	for _, m := range n.Promotion.Pending {
		if m.ID == other.Self.ID && m.Cluster == other.Cluster && m.NewDir != "" {
			return true
		}
	}
	return false
}

// emptyError refuses a node that has moved its data aside to join another cluster.
type emptyError struct{ node *node }

func (e emptyError) Error() string {
	return fmt.Sprintf("%s has no data, and is waiting for the leader of cluster %s: add that node's address or, if it is lost, run raftkv recover on a copy of before-recover-UUID in the data directory of %[1]s", e.node.name(), e.node.Cluster)
}

func errLeftBehind(n *node) error {
	return fmt.Errorf("%s was left out of an earlier promotion: omit its address, and add it later with raftkv failback --learners-only", n.name())
}

func compareLogs(a, b *node) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index))
}

func (g *group) warnf(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(g.warnings, text) {
		g.warnings = append(g.warnings, text)
	}
}

// checkGroups returns an error if a group is neither named nor serving. The promoted groups could then not
// find out which slots they own.
func (f *Flags) checkGroups(groups []*group) error {
	newest, accounted := groups[0].first, slices.Clone(f.WithoutGroup)
	for _, g := range groups {
		accounted = append(accounted, g.name)
		for _, n := range g.nodes {
			if n.Revision > newest.Revision {
				newest = n
			}
			for _, other := range n.Groups {
				if other.Serves {
					accounted = append(accounted, other.Name)
				}
			}
		}
	}
	switch g := groups[0]; {
	case !slices.ContainsFunc(groups, func(g *group) bool { return !g.isPromoted }): // only a learner probes
		return nil
	case len(groups) == 1 && !newest.isSharded() && g.first.OneSlot && !g.first.UnappliedGroups && !f.NoOtherGroups:
		return errors.New("cross-slot is refuse, so groups may have been added after the end of the learners' logs; name their learners too, or add --no-other-groups")
	case !newest.Replayed && newest.isSharded(), g.first.UnappliedGroups:
		g.warnf("%s has not applied its log since it started, so it may not know all groups. No group serves until all are up or promoted.", newest.name())
	}
	for _, other := range newest.Groups {
		if !slices.Contains(accounted, other.Name) {
			return fmt.Errorf("group %s does not serve either: add the addresses of its learners or, if it has none, --without-group %[1]s", other.Name)
		}
	}
	return nil
}
