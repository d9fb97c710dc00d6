package proc

import (
	"fmt"
	"time"
)

// auditTimeout bounds the wait for a complete audit. Each node first applies its backlog, and then hashes all its data.
const auditTimeout = 5 * time.Minute

// Audit runs RAFT.AUDIT, and returns the cluster's verdict and that of each node.
func (n *Node) Audit() (verdict string, nodes map[string]string, err error) {
	reply, err := n.Client().WithTimeout(auditTimeout).Do(n.tb.Context(), "RAFT.AUDIT").Result()
	top, _ := reply.(map[any]any)
	verdict, _ = top["verdict"].(string)
	list, _ := top["nodes"].([]any)
	nodes = map[string]string{}
	for _, node := range list {
		fields, _ := node.(map[any]any)
		id, _ := fields["id"].(string)
		nodes[id], _ = fields["verdict"].(string)
	}
	return verdict, nodes, err
}

// WantSameState fails the test unless an audit finds that all nodes have the same state. It repeats an audit that failed
// or was incomplete, but never one that found a difference.
func (c *Cluster) WantSameState() {
	c.tb.Helper()
	Eventually(c.tb, auditTimeout, "a complete audit", func() error {
		verdict, nodes, err := c.Leader().Audit()
		switch {
		case err != nil:
			return err
		case verdict == "incomplete":
			return fmt.Errorf("the verdicts are %v", nodes)
		case verdict != "ok" || len(nodes) != len(c.Nodes):
			c.tb.Fatalf("RAFT.AUDIT of %d nodes: the verdict is %q, with %v", len(c.Nodes), verdict, nodes)
		}
		return nil
	})
}
