package promote

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cmd/internal/client"
)

// checkSteps returns the error that a planned step would fail with. A run that only prints the plan also has the
// chosen learners verify their files, which a real run does while it promotes them.
func (f *Flags) checkSteps(ctx context.Context, r *run, groups []*group) error {
	planned := slices.DeleteFunc(slices.Clone(groups), func(g *group) bool { return g.isPromoted })
	if len(planned) == 0 {
		return nil
	}
	err := each(planned, func(g *group) error {
		if err := g.first.checkPermissions("raft.promote|commit"); err != nil {
			return err
		}
		if f.DryRun || !f.Isolated {
			if err := f.verify(ctx, g); err != nil {
				return err
			}
		}
		return each(g.nodes, func(n *node) error {
			if n.Obstacle != "" {
				return fmt.Errorf("%s is still a learner: %s", n.name(), n.Obstacle)
			}
			return n.checkPermissions("raft.promote|prepare")
		})
	})
	if err == nil && slices.ContainsFunc(groups, func(g *group) bool { return g.first.isSharded() || g.first.UnappliedGroups }) {
		err = r.checkHome(ctx, groups)
	}
	return err
}

// verify has the chosen learner read all its data, and adds the result to its state.
func (f *Flags) verify(ctx context.Context, g *group) error {
	n := g.first
	reply, err := n.session.Do(ctx, f.Wait, "RAFT.PROMOTE", "STATE", "CHECK")
	if client.Code(err) == "ERR" {
		g.warnf("%s runs an older binary, which cannot verify its files in advance.", n.name())
		return nil
	}
	var s api.PromotionState
	if err == nil {
		err = json.Unmarshal(reply.Str, &s)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", n.name(), err)
	}
	if s.Obstacle != "" {
		n.Obstacle = s.Obstacle
	}
	return nil
}

// checkHome checks that the user may add the promoted groups to the home group.
func (r *run) checkHome(ctx context.Context, groups []*group) error {
	for _, home := range r.homeNodes(groups) {
		if home.Self.ID != "" || home.refresh(ctx) == nil {
			return home.checkPermissions("raft.promote|groups", "raft.group|list")
		}
	}
	groups[0].warnf("No node of the home group has answered this command. The promoted groups serve only once it reaches one.")
	return nil
}

func (n *node) checkPermissions(commands ...string) error {
	for _, name := range commands {
		if slices.Contains(n.Denied, name) {
			return fmt.Errorf("%s: NOPERM this user has no permissions to run the '%s' command", n.name(), name)
		}
	}
	return nil
}
