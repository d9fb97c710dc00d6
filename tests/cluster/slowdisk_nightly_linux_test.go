//go:build integration && nightly

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// With 60 ms added to the followers' disks, the leader blames those disks and not SET.
func TestSlowFollowerDisksAreNamed(t *testing.T) {
	t.Parallel()
	var nodes []*proc.Node
	for i := range 3 {
		n := proc.NewNode(t, fmt.Sprintf("node%d", i+1), "--latency-monitor-threshold", "30", "--follower-mode", "forward")
		if n.Binary = proc.BuildFaults(t); i > 0 {
			n.Env = []string{"RAFTKV_SLOW_DISK=60ms"}
		}
		nodes = append(nodes, n)
	}
	leader := proc.StartClusterOf(t, nodes...).Leader()
	if leader != nodes[0] {
		t.Fatalf("%s leads, want node1", leader.ID)
	}
	// A busy machine can add causes of its own, so each check may start over.
	wantDoctor := func(n *proc.Node, want ...string) {
		t.Helper()
		proc.Eventually(t, proc.Timeout, "the diagnosis of "+n.ID, func() error {
			n.MustDo("SLOWLOG", "RESET")
			n.MustDo("LATENCY", "RESET")
			for range 8 {
				n.MustDo("SET", "k", "v")
			}
			report := fmt.Sprint(n.MustDo("LATENCY", "DOCTOR"))
			for _, text := range want {
				if !strings.Contains(report, text) {
					return fmt.Errorf("no %q in:\n%s", text, report)
				}
			}
			if strings.Contains(report, "SET") || strings.Contains(report, "command:") {
				return fmt.Errorf("a command is blamed:\n%s", report)
			}
			t.Logf("%s\n%v", report, n.MustDo("RAFT.SLOWLOG", 1))
			return nil
		})
	}
	wantDoctor(leader, "- replication, ", "The disk of node2 is slow", "The disk of node3 is slow", "raft-replication: ")
	wantDoctor(nodes[1], "- forward, ", "raft-forward: ", "aof-fsync-always: ")
}
