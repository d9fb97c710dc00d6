//go:build integration

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// An isolated follower must not serve reads from local state.
func TestMinorityAnswersNothing(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3, "--leader-wait", "200ms")
	leader, follower := c.Leader(), c.Follower()
	retry(t, leader, "SET", "k", "v")
	for _, n := range c.Nodes {
		if n != follower && n != leader {
			n.Kill()
		}
	}
	leader.Kill() // last, or the follower could be elected and accept a write
	for _, client := range []*redis.Client{follower.Client(), follower.ReadOnly()} {
		for _, args := range [][]any{{"GET", "k"}, {"SET", "k", "w"}} {
			err := client.Do(ctx, args...).Err()
			// The node may redirect to a dead leader until it detects the failure.
			if err == nil || !strings.HasPrefix(err.Error(), "CLUSTERDOWN ") && !strings.HasPrefix(err.Error(), "MOVED ") {
				t.Errorf("%v in a minority: %v, want CLUSTERDOWN", args, err)
			}
		}
	}
	proc.Eventually(t, proc.Timeout, "CLUSTERDOWN", func() error {
		_, err := follower.Do("SET", "k", "w")
		if err == nil || !strings.HasPrefix(err.Error(), "CLUSTERDOWN ") {
			return fmt.Errorf("got %v", err)
		}
		return nil
	})
	s, err := follower.Status()
	if err != nil || s.NodeID != follower.ID || len(s.Nodes) != 3 {
		t.Errorf("RAFT.STATUS in a minority: %+v, %v, want all three nodes", s, err)
	}
	for _, n := range c.Nodes {
		if n != follower {
			n.Start()
		}
	}
	c.WaitVoters(3)
	if got := retry(t, c.Leader(), "GET", "k"); got != "v" {
		t.Errorf("k = %v, want v", got)
	}
}
