//go:build integration

package monitoring

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// startSharded starts the groups home and g3 with one node, and g2 with two. g3 waits to be added.
func startSharded(t *testing.T) *cluster {
	s := proc.StartSharded(t, 1, 1)
	s.Add("g2", 2)
	s.WaitBalanced()
	s.StartGroup("g3", 1).Leader()
	c := &cluster{Cluster: s.Home, sharded: s, sharesDisk: true}
	for _, group := range s.Groups {
		for _, n := range group.Nodes {
			c.targets = append(c.targets, n.HTTP)
		}
	}
	return c
}

// exports reports whether a cluster of this kind has the named metric or label.
func (c *cluster) exports(name string) bool {
	return c.sharded != nil || !strings.HasPrefix(name, "raftkv_group")
}

// checkGroupPanels checks the dashboard's row about sharding, and that it shows the leader of each group.
func (c *cluster) checkGroupPanels() {
	for _, row := range readPanels(c.t) {
		if row.Title == "Leader" {
			c.prometheus.await(c.t, c.expand("count("+row.Targets[0].Expr+") == 3"))
		}
		if row.Title == tieringRow { // see TestTieringPanelsUseKnownMetrics
			continue
		}
		for _, p := range row.Panels {
			for _, target := range p.Targets {
				eventually(c.t, p.Title, func() error { return c.checkQuery(target.Expr, target.LegendFormat) })
			}
		}
	}
}

func (c *cluster) addWaitingGroup() {
	c.sharded.Admin("RAFT.GROUP", "ADD", "g3", c.sharded.Groups["g3"].Nodes[0].Raft)
	c.sharded.WaitBalanced()
}

func killInGroup(node int) func(*cluster) {
	return func(c *cluster) { c.sharded.Groups["g2"].Nodes[node].Kill() }
}

func (c *cluster) moveToDeadGroup() { c.sharded.Admin("RAFT.GROUP", "MOVE", 0, 0, "g2", "FORCE") }
