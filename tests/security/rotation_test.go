//go:build integration

package security

import (
	"path/filepath"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A new CA on one node must not break the next failover. Nodes switch once all of them have it.
func TestNewCAWaitsForThePeers(t *testing.T) {
	t.Parallel()
	old, fresh := certs(t), certs(t)
	dirs := map[*proc.Node]string{}
	install := func(n *proc.Node, from authority) {
		for source, name := range map[string]string{n.ID + ".crt": "crt", n.ID + ".key": "key", "ca.crt": "ca"} {
			replace(t, from.file(source), filepath.Join(dirs[n], name))
		}
	}
	var nodes []*proc.Node
	for _, id := range []string{"node1", "node2", "node3"} {
		dir := t.TempDir()
		n := proc.NewNode(t, id, "--tls-raft-cert-file", dir+"/crt", "--tls-raft-key-file", dir+"/key", "--tls-raft-ca-cert-file", dir+"/ca")
		nodes, dirs[n] = append(nodes, n), dir
		install(n, old)
	}
	c := proc.StartClusterOf(t, nodes...)
	leader, first := c.Leader(), c.Follower()
	install(first, fresh)
	first.Signal(syscall.SIGHUP)
	first.AwaitLog(t, "keeping the old ones", "with the new certificates")
	leader.Kill()
	c.Leader()
	leader.Start()
	c.WaitVoters(3)

	for _, n := range nodes {
		install(n, fresh)
		n.Signal(syscall.SIGHUP)
	}
	for _, n := range nodes {
		n.AwaitLog(t, "certificates loaded")
	}
	c.Leader().Kill()
	c.Leader()
}
