//go:build integration && nightly

package cluster

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A cluster client works with any leader when only some members forward.
func TestMembersInDifferentModes(t *testing.T) {
	t.Parallel()
	single := proc.NewNode(t, "node2", stable, "--follower-mode", "forward")
	c := proc.StartClusterOf(t, proc.NewNode(t, "node1", stable), single, proc.NewNode(t, "node3", stable))
	client := c.Client()
	for i, n := range []*proc.Node{single, c.Nodes[2], single, c.Nodes[0]} {
		c.Leader().MustDo("RAFT.TRANSFER", n.ID)
		if got, err := client.Incr(ctx, "n").Result(); got != int64(i+1) {
			t.Fatalf("with leader %s: %d, %v", n.ID, got, err)
		}
	}
	proc.Must(t, has(single.MustDo("GET", "n"), "4"))
}

// Clients that prefer replicas can read with every combination of flags. rueidis insists on a node
// that reports itself as a replica.
func TestSentinelClientsFindReplicas(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		kinds []string
		role  string // of the node that serves the reads
	}{
		{nil, "master"},
		{[]string{"sentinel"}, "slave"},
		{[]string{"forward"}, "master"},
		{[]string{"forward", "--follower-role=replica"}, "slave"},
	} {
		t.Run(fmt.Sprint(tt.kinds), func(t *testing.T) {
			t.Parallel()
			f := startMultiPortCluster(t, tt.kinds...)
			f.Leader().MustDo("SET", "k", "v")
			replicas := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "mymaster", SentinelAddrs: []string{f.Leader().RESP}, ReplicaOnly: true})
			defer replicas.Close()
			if got, err := replicas.Get(ctx, "k").Result(); got != "v" {
				t.Errorf("go-redis: %q, %v", got, err)
			}
			proc.Must(t, has(replicas.Do(ctx, "ROLE").Val(), tt.role))
			if tt.role != "slave" {
				return
			}
			rue := openRueidis(t, rueidis.ClientOption{InitAddress: f.Addrs(), Sentinel: rueidis.SentinelOption{MasterSet: "mymaster"}, ReplicaOnly: true})
			if got, err := rue.Do(ctx, rue.B().Get().Key("k").Build()).ToString(); got != "v" {
				t.Errorf("rueidis: %q, %v", got, err)
			}
		})
	}
}
