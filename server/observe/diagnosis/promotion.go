package diagnosis

import (
	"slices"
	"strings"

	"github.com/raftkv/raftkv/cluster/api"
)

// checkPromotion adds the findings on either side of a promotion, and reports whether the reporter is retired.
func (r *Report) checkPromotion() (retired bool) {
	if len(r.NotRetired) > 0 {
		r.add(Finding{
			Code: NotRetired, Severity: Notice,
			Cause: "These members of the old cluster do not know of the promotion, and may still accept writes: " + strings.Join(r.NotRetired, ", ") + ".",
			Next:  "Keep clients away from them until this cluster can reach them. For a node that was destroyed, run RAFT.PROMOTE FORGET with its ID.",
		})
	}
	if !slices.ContainsFunc(r.Members, func(m Member) bool { return m.ID == r.Reporter && m.is(api.Retired) }) {
		return false
	}
	r.add(Finding{
		Code: NodeRetired, Severity: Critical, Nodes: []string{r.Reporter},
		Cause: r.Reporter + " is retired and serves no data, because the learners of its cluster were promoted.",
		Next:  "Point clients at the new cluster. To use this node again, run raftkv failback; see raftkv help regions.",
	})
	return true
}
