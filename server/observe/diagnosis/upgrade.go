package diagnosis

import (
	"fmt"
	"slices"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
)

// checkUpgrade reports an upgrade that waits for the operator, or whose finalization is incomplete.
func (r *Report) checkUpgrade() {
	if r.Version < feature.LastAutomatic || r.Group != "" && r.GroupStatus != shard.Active {
		return
	}
	lowest, begun := r.Version, r.Version
	for _, g := range r.Groups {
		if g.Status == shard.Active && g.Version != 0 {
			lowest, begun = min(lowest, g.Version), max(begun, g.Version)
		}
	}
	var known []uint64
	for _, m := range r.reporting() {
		known, begun = append(known, m.Node.KnownVersion), max(begun, m.Node.RequiredVersion)
	}
	switch {
	case lowest < begun:
		r.add(Finding{
			Code: UpgradePending, Severity: Notice,
			Cause: fmt.Sprintf("The upgrade from cluster version %d to %d is partly finalized, and cannot be rolled back. %s.", lowest, begun, feature.Summary(lowest, begun)),
			Next:  "It completes by itself once all nodes run the new binary. raftkv upgrade names those that hold it up.",
		})
	case len(known) > 0 && slices.Min(known) > r.Version:
		to := slices.Min(known)
		r.add(Finding{
			Code: UpgradePending, Severity: Notice,
			Cause: fmt.Sprintf("The upgrade from cluster version %d to %d is not finalized. %s.", r.Version, to, feature.Summary(r.Version, to)),
			Next:  "Run raftkv upgrade once all nodes run the new binary. After that, no node can return to the previous one.",
		})
	}
}
