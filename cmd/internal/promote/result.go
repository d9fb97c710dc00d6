package promote

import (
	"slices"
	"strings"
	"time"
)

// result is the output of --json.
type result struct {
	Promoted bool          `json:"promoted"` // false for a plan
	Groups   []groupResult `json:"groups"`
}

type groupResult struct {
	Group        string   `json:"group"`
	OldClusterID string   `json:"old_cluster_id"`
	ClusterID    string   `json:"cluster_id,omitempty"`
	PromotedNode string   `json:"promoted_node"`
	Voters       []string `json:"voters"`
	// LastIndex is the last log entry that is kept, and RecoveryPoint a time before which every acknowledged
	// write is kept.
	LastIndex     uint64    `json:"last_index"`
	RecoveryPoint time.Time `json:"recovery_point,omitzero"`
	Retiring      []string  `json:"retiring"` // old members that have yet to retire
	Warnings      []string  `json:"warnings"`
}

func newResult(groups []*group, promoted bool) result {
	r := result{Promoted: promoted}
	for _, g := range groups {
		r.Groups = append(r.Groups, g.result())
	}
	return r
}

// result describes the promotion if it has happened, and otherwise the plan.
func (g *group) result() groupResult {
	n := g.first
	r := groupResult{
		Group: g.name, OldClusterID: g.old, PromotedNode: n.Self.ID, Voters: g.ids(), LastIndex: n.Index,
		Retiring: []string{}, Warnings: append([]string{}, g.warnings...),
	}
	for _, loss := range n.Losses {
		r.Warnings = append(r.Warnings, "Group "+g.name+" "+loss+".")
	}
	var others []string
	if p := n.Promotion; n.Cluster != g.old {
		r.ClusterID, r.PromotedNode, r.LastIndex = n.Cluster, p.Node, p.Index
		if p.RecoveryPoint != 0 {
			r.RecoveryPoint = time.UnixMilli(p.RecoveryPoint).UTC()
		}
		for _, m := range p.Pending {
			if m.NewDir == "" {
				others = append(others, m.ID)
			}
		}
	} else {
		r.RecoveryPoint = n.RecoveryPoint.Truncate(time.Millisecond).UTC()
		for _, m := range n.Members {
			if !slices.Contains(r.Voters, m.ID) {
				others = append(others, m.ID)
			}
		}
	}
	r.Retiring = append(r.Retiring, others...)
	return r
}

func (r *run) printPlan(g *group) {
	plan := g.result()
	if g.isPromoted {
		r.printf("%s: %s is promoted already.", g.title(), plan.PromotedNode)
		return
	}
	r.printf("%s: %s has the longest log. The plan promotes it, with the voters %s.", g.title(), plan.PromotedNode, strings.Join(plan.Voters, ", "))
	r.printLoss(&plan)
}

func (r *run) printResult(g *group) {
	done := g.result()
	r.printf("%s is replaced by cluster %s, with the voters %s.", g.title(), done.ClusterID, strings.Join(done.Voters, ", "))
	r.printLoss(&done)
}

func (r *run) printLoss(g *groupResult) {
	r.printf("- Log entries after index %d are lost.", g.LastIndex)
	if g.RecoveryPoint.IsZero() {
		r.printf("- The recovery point is unknown.")
	} else {
		r.printf("- The recovery point is %s, %s ago. Writes acknowledged before it are kept.",
			g.RecoveryPoint.Format("2006-01-02T15:04:05.000Z"), time.Since(g.RecoveryPoint).Round(100*time.Millisecond))
	}
	if len(g.Retiring) > 0 {
		r.printf("- These nodes retire once the new cluster reaches them: %s.", strings.Join(g.Retiring, ", "))
	}
	for _, warning := range g.Warnings {
		r.printf("- WARNING: %s", warning)
	}
}

func (g *group) title() string {
	if g.first.isSharded() {
		return "Group " + g.name
	}
	return "Cluster " + g.old
}
