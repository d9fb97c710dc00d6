//go:build integration

package sharding

import (
	"fmt"
	"slices"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// startWith starts a cluster whose nodes run the given binary.
func startWith(t *testing.T, binary string, size int, flags ...string) *proc.Cluster {
	t.Helper()
	nodes := make([]*proc.Node, size)
	for i := range nodes {
		nodes[i] = proc.NewNode(t, fmt.Sprint("node", i+1), slices.Clone(flags)...)
		nodes[i].Binary = binary
	}
	return proc.StartClusterOf(t, nodes...)
}

func restartWith(n *proc.Node, binary string, flags ...string) {
	n.Term()
	n.Binary = binary
	n.Start(flags...).WaitReady(proc.Timeout)
}

func awaitVersion(t *testing.T, version int64, nodes ...*proc.Node) {
	t.Helper()
	for _, n := range nodes {
		awaitReply(t, n, fmt.Sprintf("cluster-version:%d ", version), "RAFT.STATUS")
	}
}
