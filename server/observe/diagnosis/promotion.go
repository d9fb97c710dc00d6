package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// A Branch is the start of a history: the log of one cluster ID.
type Branch struct {
	Number  uint64    `json:"number"` // a bootstrapped cluster has 1
	Cluster string    `json:"cluster_id"`
	Parent  string    `json:"parent_id,omitempty"`
	Index   uint64    `json:"parent_index"` // the last entry that was kept
	Time    time.Time `json:"time"`
	Cause   string    `json:"cause"` // promote, recover or restore
	Node    string    `json:"node"`
}

// A Rival is a node of another cluster that has a leader.
type Rival struct {
	ID      string `json:"id"`
	Raft    string `json:"raft"`
	Cluster string `json:"cluster_id"`
}

// SetHistory copies what s says about the cluster's past.
func (c *Cluster) SetHistory(s *api.Status) {
	c.NotRetired = s.NotRetired
	for _, b := range s.Branches {
		c.History = append(c.History, Branch{b.Number, b.Cluster, b.Parent, b.Index, time.UnixMilli(b.Time).UTC(), string(b.Cause), b.Node})
	}
	for _, r := range s.Rivals {
		c.Rivals = append(c.Rivals, Rival(r))
	}
}

// checkRivals reports a second primary. It must add the first finding, because no other is as severe.
func (r *Report) checkRivals() {
	if len(r.Rivals) == 0 {
		return
	}
	var nodes []string
	for _, rival := range r.Rivals {
		nodes = append(nodes, fmt.Sprintf("%s at %s (cluster %s)", rival.ID, rival.Raft, rival.Cluster))
	}
	r.add(Finding{
		Code: TwoPrimaries, Severity: Critical,
		Cause: "Another cluster accepts writes where members of this one used to run, so the two drift apart: " + strings.Join(nodes, ", ") + ".",
		Next: "Stop the cluster whose data you do not need, and check which writes it has acknowledged. " +
			"If it is unrelated, run RAFT.PROMOTE FORGET with the ID of the member that had its address.",
	})
}

// checkPromotion adds the findings on either side of a promotion, and reports whether the reporter is retired.
func (r *Report) checkPromotion() (retired bool) {
	r.checkRivals()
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
		Next:  "Point clients at the new cluster. To use this node again, run raftkv failback or, if the promoted learner is lost, raftkv promote; see raftkv help regions.",
	})
	return true
}
