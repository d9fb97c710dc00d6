//go:build integration

package cluster

import (
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// All nodes are killed at once, under load, and must come back with all data.
func TestKillAll(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3)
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
		n.Start()
	}
	writers.Wait()
	c.WaitVoters(3)
	for _, n := range c.Nodes {
		c.WaitCaughtUp(n)
	}
	proc.WantKeys(t, c.Nodes, append(keys, a.acked...))
}

// All nodes come back at once with new addresses, and find each other by --join.
func TestRestartAllWithNewAddresses(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3)
	keys := proc.Fill(t, c.Client(), "k", 100)
	for _, n := range c.Nodes {
		n.Kill()
		n.Raft, n.RESP, n.HTTP = ports.Free(t), ports.Free(t), ports.Free(t)
	}
	for _, n := range c.Nodes {
		n.Flags = []string{stable, "--join", c.Nodes[0].Raft + "," + c.Nodes[1].Raft + "," + c.Nodes[2].Raft}
		n.Start()
	}
	c.WaitVoters(3)
	keys = append(keys, proc.Fill(t, c.Client(), "after", 100)...)
	for _, n := range c.Nodes {
		c.WaitCaughtUp(n)
	}
	proc.WantKeys(t, c.Nodes, keys)
}
