//go:build integration && nightly

package cluster

import (
	"fmt"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A cluster is upgraded node by node, under writes, to a binary with one more cluster version. The
// version does not advance until the upgrade is finalized, and until then any node can be
// downgraded. No write may be lost and no state may diverge. Afterwards the old binary refuses to
// run and logs why.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	next := proc.BuildNext(t)
	c := proc.StartCluster(t, 3)
	first, _, err := versions(c.Nodes)
	proc.Must(t, err)
	old := first[0]
	same := func(v int64) []int64 { return []int64{v, v, v} }
	awaitVersions(t, c.Nodes, same(old), same(old))
	restart := func(n *proc.Node, binary string) {
		n.Term()
		n.Binary = binary
		n.Start().WaitReady(proc.Timeout)
	}
	c.Leader().MustDo("FUNCTION", "LOAD", "#!lua name=kept\nredis.register_function('double', function(_, args) return 2 * args[1] end)")
	end := counters(t, c.Client())
	for i, binary := range []string{next, next} {
		restart(c.Nodes[i], binary)
	}
	awaitVersions(t, c.Nodes, same(old), []int64{old + 1, old + 1, old})
	restart(c.Nodes[0], "") // downgrade
	awaitVersions(t, c.Nodes, same(old), []int64{old, old + 1, old})
	restart(c.Nodes[0], next)
	c.Leader().MustDo("RAFT.TRANSFER", "node1")
	awaitVersions(t, c.Nodes, same(old), []int64{old + 1, old + 1, old})
	c.Nodes[2].Term() // its next version is unknown while it is down
	c.Leader().MustDo("SET", "k", "v")
	awaitVersions(t, c.Nodes[:2], []int64{old, old}, []int64{old + 1, old + 1, -1})
	c.Nodes[2].Binary = next
	c.Nodes[2].Start().WaitReady(proc.Timeout)
	awaitVersions(t, c.Nodes, same(old), same(old+1))
	proc.Eventually(t, proc.Timeout, "finalizing", func() error { _, err := c.Follower().Do("RAFT.UPGRADE"); return err })
	awaitVersions(t, c.Nodes, same(old+1), same(old+1))
	want := end()
	for _, n := range c.Nodes {
		c.WaitCaughtUp(n)
	}
	checkCounters(t, c.Nodes, want)
	if all, nodes := verdict(t, c.Leader()); all != "ok" {
		t.Errorf("audit: %s, %v", all, nodes)
	}
	checkOldBinary(t, c, old) // by now, a node has started from a snapshot
	for _, n := range c.Nodes {
		c.Leader().MustDo("RAFT.TRANSFER", n.ID)
		if got, err := c.Client().Do(ctx, "FCALL", "double", 0, 21).Int(); err != nil || got != 42 {
			t.Errorf("leader %s: function loaded before the upgrade returned %d, %v", n.ID, got, err)
		}
	}
}

// counters increments keys in turn until end is called. end returns the expected values.
func counters(t *testing.T, client redis.UniversalClient) (end func() map[string]int64) {
	t.Helper()
	var (
		done  = make(chan struct{})
		wg    sync.WaitGroup
		total = map[string]int64{}
	)
	wg.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
			}
			key := fmt.Sprint("counter", i%10)
			if _, err := client.Incr(ctx, key).Result(); err == nil {
				total[key]++
			}
		}
	})
	return func() map[string]int64 {
		close(done)
		wg.Wait()
		return total
	}
}

// checkCounters fails the test if a counter on a node is lower than what was acknowledged.
func checkCounters(t *testing.T, nodes []*proc.Node, want map[string]int64) {
	t.Helper()
	if len(want) == 0 {
		t.Error("nothing was written")
	}
	for _, n := range nodes {
		client := n.ReadOnly()
		for key, minValue := range want {
			if got, err := client.Get(ctx, key).Int64(); err != nil || got < minValue {
				t.Errorf("%s: %s is %d, %v, want at least %d", n.ID, key, got, err, minValue)
			}
		}
	}
}

// checkOldBinary checks that the old binary can neither join a cluster with a newer version nor
// open a member's data directory.
func checkOldBinary(t *testing.T, c *proc.Cluster, old int64) {
	t.Helper()
	wantRefusal(t, proc.NewNode(t, "node4", "--join", c.Leader().Raft).Start(), fmt.Sprintf("knows cluster versions up to %d, and the cluster is at %d", old, old+1))
	knows := fmt.Sprintf("version %d, but this binary supports up to %d; start this node with the version of raftkv that wrote it", old+1, old)
	n := c.Follower()
	next := n.Binary
	n.Term()
	n.Binary = ""
	wantRefusal(t, n.Start(), "data dir", knows)
	n.Binary = proc.BuildReleased(t)
	wantRefusal(t, n.Start(), "identity.json has format 2", "use the version that wrote it")
	n.Binary = next
	n.Start().WaitReady(proc.Timeout)
	n.MustDo("RAFT.SNAPSHOT")
	n.Term()
	n.Start().WaitReady(proc.Timeout)
	c.WaitVoters(3)
}
