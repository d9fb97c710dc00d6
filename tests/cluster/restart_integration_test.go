//go:build integration

package cluster

import (
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// Nodes that share one --join list naming all of them form a single cluster. They are killed at once under load, come
// back with new addresses, and must find each other and have all data.
func TestKillAllAndChangeAddresses(t *testing.T) {
	t.Parallel()
	c := proc.ClusterOf(t, nodesOnDisk(t)...)
	startAll := func() {
		for _, n := range c.Nodes {
			n.Start("--join", c.Nodes[0].Raft+","+c.Nodes[1].Raft+","+c.Nodes[2].Raft)
		}
		c.WaitVoters(3)
	}
	startAll()
	keys := proc.Fill(t, c.Client(), "before", 500)
	a := &audit{last: time.Now()}
	stop := make(chan struct{})
	var writers sync.WaitGroup
	for w := range 4 {
		client := fastReloadClient(t, c)
		writers.Go(func() { a.write(client, w, stop) })
	}
	a.waitProgress(t, 200)
	for _, n := range c.Nodes {
		n.Kill()
	}
	close(stop)
	for _, n := range c.Nodes {
		n.Raft, n.RESP, n.HTTP = ports.Free(t), ports.Free(t), ports.Free(t)
	}
	startAll()
	writers.Wait()
	keys = append(keys, proc.Fill(t, c.Client(), "after", 100)...)
	for _, n := range c.Nodes {
		c.WaitCaughtUp(n)
	}
	proc.WantKeys(t, c.Nodes, append(keys, a.acked...))
}
