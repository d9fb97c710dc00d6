package proc

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// Cluster is a set of nodes that form one Raft cluster.
type Cluster struct {
	Nodes []*Node

	tb testing.TB
}

// StartCluster starts size nodes, named node1 to nodeN, and waits until all are voters.
func StartCluster(tb testing.TB, size int, flags ...string) *Cluster {
	tb.Helper()
	var nodes []*Node
	for i := range size {
		nodes = append(nodes, NewNode(tb, fmt.Sprintf("node%d", i+1), flags...))
	}
	return StartClusterOf(tb, nodes...)
}

// StartClusterOf is like StartCluster for the given unstarted nodes.
func StartClusterOf(tb testing.TB, nodes ...*Node) *Cluster {
	tb.Helper()
	c := ClusterOf(tb, nodes...)
	first := c.Nodes[0].Start().WaitReady(Timeout)
	for _, n := range c.Nodes[1:] {
		n.Flags = append(n.Flags, "--join", first.Raft)
		n.Start()
	}
	c.WaitVoters(len(nodes))
	return c
}

// ClusterOf returns a Cluster of already started nodes.
func ClusterOf(tb testing.TB, nodes ...*Node) *Cluster { return &Cluster{tb: tb, Nodes: nodes} }

// Add adds an already started node.
func (c *Cluster) Add(n *Node) { c.Nodes = append(c.Nodes, n) }

// Node returns the node with this id.
func (c *Cluster) Node(id string) *Node {
	for _, n := range c.Nodes {
		if n.ID == id {
			return n
		}
	}
	return nil
}

// Addrs returns the RESP addresses of all nodes.
func (c *Cluster) Addrs() (addrs []string) {
	for _, n := range c.Nodes {
		addrs = append(addrs, n.RESP)
	}
	return addrs
}

// Client returns a go-redis cluster client with long timeouts, seeded with all nodes.
func (c *Cluster) Client() *redis.ClusterClient { return c.client(Timeout) }

// DefaultClient is like Client with the timeouts of go-redis, for a test that measures a failover.
func (c *Cluster) DefaultClient() *redis.ClusterClient { return c.client(0) }

func (c *Cluster) client(timeout time.Duration) *redis.ClusterClient {
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: c.Addrs(), TLSConfig: c.Nodes[0].TLS, Password: c.Nodes[0].Password, DialTimeout: timeout, ReadTimeout: timeout,
		// Frequent reloads find a new leader sooner, which keeps the tests short.
		ClusterStateReloadInterval: 250 * time.Millisecond,
	})
	c.tb.Cleanup(func() { client.Close() })
	return client
}

// Leader waits for a running node to become leader and returns it.
func (c *Cluster) Leader() *Node {
	c.tb.Helper()
	var leader *Node
	Eventually(c.tb, Timeout, "a leader", func() error {
		leader = nil
		term := int64(-1) // a single node leads in term 0 until its first write
		for _, n := range c.Nodes {
			if !n.Running() {
				continue
			}
			// A partitioned node may still claim leadership, so pick the highest term.
			if s, err := n.Status(); err == nil && s.Role == "leader" && s.Term > term {
				leader, term = n, s.Term
			}
		}
		if leader == nil {
			return errNotYet
		}
		return leader.Ready()
	})
	return leader
}

// Follower returns a running node other than the leader.
func (c *Cluster) Follower() *Node {
	c.tb.Helper()
	leader := c.Leader()
	for _, n := range c.Nodes {
		if n != leader && n.Running() {
			return n
		}
	}
	c.tb.Fatal("no follower runs")
	return nil
}

// WaitVoters waits until the cluster has exactly count voters and no learners, and all nodes are
// ready.
func (c *Cluster) WaitVoters(count int) {
	c.tb.Helper()
	Eventually(c.tb, Timeout, fmt.Sprint(count, " voters"), func() error {
		s, err := c.Leader().Status()
		if err != nil {
			return err
		}
		if s.Voters() != count || len(s.Nodes) != count {
			return fmt.Errorf("%d voters of %d members", s.Voters(), len(s.Nodes))
		}
		return nil
	})
	for _, n := range c.Nodes {
		if n.Running() {
			n.WaitReady(Timeout)
		}
	}
}

// WaitCaughtUp waits until n has applied the leader's current commit index.
func (c *Cluster) WaitCaughtUp(n *Node) {
	c.tb.Helper()
	var want int64
	Eventually(c.tb, Timeout, "the leader's commit index", func() error {
		s, err := c.Leader().Status()
		if err == nil {
			want = s.CommitIndex
		}
		return err
	})
	Eventually(c.tb, Timeout, n.ID+" caught up", func() error {
		s, err := n.Status()
		if err != nil {
			return err
		}
		if s.AppliedIndex < want {
			return fmt.Errorf("applied %d of %d", s.AppliedIndex, want)
		}
		return nil
	})
	n.WaitReady(Timeout)
}

// ReadOnly returns a client whose connections send READONLY, so that the node serves reads locally.
func (n *Node) ReadOnly() *redis.Client {
	client := redis.NewClient(&redis.Options{
		Addr: n.RESP, MaxRetries: -1, DisableIdentity: true, ReadTimeout: Timeout, TLSConfig: n.TLS, Password: n.Password,
		OnConnect: func(ctx context.Context, cn *redis.Conn) error { return cn.ReadOnly(ctx).Err() },
	})
	n.tb.Cleanup(func() { client.Close() })
	return client
}
