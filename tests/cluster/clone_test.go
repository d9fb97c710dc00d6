//go:build integration

package cluster

import (
	"errors"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const cloneRoundsEnv = "RAFTKV_CLONE_ROUNDS"

// cloneNode returns a node with n's ID and a copy of its data directory, but different addresses. n
// must be stopped.
func cloneNode(t *testing.T, n *proc.Node) *proc.Node {
	t.Helper()
	twin := proc.NewNode(t, n.ID, n.Flags...)
	twin.Binary = n.Binary
	proc.Must(t, os.CopyFS(twin.Dir, os.DirFS(n.Dir)))
	return twin
}

// awaitSurvivor waits until one of two nodes exits.
func awaitSurvivor(t *testing.T, limit time.Duration, a, b *proc.Node) (winner, loser *proc.Node) {
	t.Helper()
	err := proc.Poll(limit, func() error {
		if a.Running() && b.Running() {
			return errors.New("both run")
		}
		return nil
	})
	switch {
	case err != nil:
		t.Errorf("two processes of %s: %v", a.ID, err)
	case b.Running():
		return b, a
	case !a.Running():
		t.Fatalf("neither process of %s runs: %s\n%s", a.ID, a.LogTail(1), b.LogTail(1))
	}
	return a, b
}

// A stopped member's data directory is cloned and both copies are started. Another member is killed
// while clients keep writing, and then the copy that acknowledged those writes is killed too.
// Whichever copy returns must have all writes. If both copies counted as one member, writes
// acknowledged by only one copy would be lost.
func (lim limits) testClonedMember(t *testing.T, c *proc.Cluster) {
	for round := range proc.EnvInt(t, cloneRoundsEnv, lim.size(1, 3)) {
		a := c.Leader()
		others := without(c.Nodes, a)
		b, down := others[round%2], others[1-round%2]
		b.Term()
		twin := cloneNode(t, b)
		b.Start()
		twin.Start()
		winner, loser := awaitSurvivor(t, lim.within(5*time.Second), b, twin)
		c.Nodes = []*proc.Node{a, winner, down}
		c.WaitVoters(3)
		down.Kill()
		w := &audit{last: time.Now()}
		stop := make(chan struct{})
		var writer sync.WaitGroup
		client := fastReloadClient(t, c)
		writer.Go(func() { w.write(client, round, stop) })
		w.waitProgress(t, 300)
		c.Leader().Kill()
		close(stop)
		down.Start()
		writer.Wait()
		c.Leader()
		rest := without(c.Nodes, a)
		for _, n := range rest {
			if n.Running() {
				c.WaitCaughtUp(n)
			}
		}
		if gone := c.Leader().Lost(w.acked); len(gone) > 0 {
			t.Errorf("round %d: %d of %d acknowledged writes are gone", round, len(gone), len(w.acked))
		}
		loser.Kill()
		for _, n := range c.Nodes {
			if !n.Running() {
				n.Start()
			}
		}
		c.WaitVoters(3)
	}
}

// without returns nodes with one node removed.
func without(nodes []*proc.Node, except *proc.Node) (rest []*proc.Node) {
	for _, n := range nodes {
		if n != except {
			rest = append(rest, n)
		}
	}
	return rest
}
