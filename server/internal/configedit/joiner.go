package configedit

import (
	"cmp"
	"context"
	"slices"

	"github.com/raftkv/raftkv/fsm/system"
)

// adoptPolicy keeps a new node from changing the eviction policy by becoming the leader. If the cluster stores no policy
// and the other members use another one than this node, it stores theirs. The node evicts nothing until that has succeeded.
func (t *Tracker) adoptPolicy(ctx context.Context) error {
	if !t.current().Joining {
		return nil
	}
	v := t.view()
	if _, stored := v.state.Override(system.MaxMemoryPolicy); !stored && v.hasRecords() && len(v.members) > 1 {
		ctx, cancel := context.WithTimeout(ctx, recordTimeout)
		defer cancel()
		own, others, err := t.cfg.Policies(ctx)
		if err != nil {
			return err
		}
		// If the members disagree, the policy that evicts the least wins.
		theirs := slices.MinFunc(others, func(a, b int64) int { return cmp.Or(evictionScope(a)-evictionScope(b), cmp.Compare(a, b)) })
		if _, stored := t.view().state.Override(system.MaxMemoryPolicy); !stored && theirs != own {
			change := system.SettingsSet(system.Value{Name: system.MaxMemoryPolicy, N: theirs})
			if err := cmp.Or(replyError(t.cfg.CommitCommon(ctx, change)), t.cfg.Barrier(ctx)); err != nil {
				return err
			}
			t.cfg.Log.Info("this new node uses the eviction policy of the other members", "value", system.Policies[theirs], "configured", system.Policies[own])
		}
	}
	t.update(func(r *localRecord) { r.Joining = false })
	t.saveOrWarn()
	t.cfg.HoldEviction(false)
	return nil
}
