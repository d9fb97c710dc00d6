//go:build integration && nightly

package memory

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Copies that do not fit are rejected, however they arrive, and again after a failover.
func TestCopiesThatDoNotFit(t *testing.T) {
	const limit, size = 560 * mib, 180 * mib // two values fit, but three do not
	node := func(id string) *proc.Node {
		return limitedNode(t, id, limit, "--follower-mode", "forward")
	}
	c := proc.StartClusterOf(t, node("node1"), node("node2"), node("node3"))
	leader, forwarder := c.Leader(), c.Node("node2")
	leader.MustDo("CONFIG", "SET", "script-max-written", "512mb")
	leader.MustDo("SETRANGE", "large", size-1, "x")

	var copies atomic.Int32
	proc.Eventually(t, proc.Timeout, "a copy", func() error {
		var clients sync.WaitGroup
		for i, n := range c.Nodes {
			clients.Go(func() {
				if _, err := n.Do("BITOP", "NOT", fmt.Sprint("copy", i), "large"); err == nil {
					copies.Add(1)
				} else if !isOOM(err) {
					t.Error(err)
				}
			})
		}
		if clients.Wait(); copies.Load() == 0 {
			return errors.New("all were rejected")
		}
		return nil
	})
	if copies.Load() != 1 {
		t.Fatalf("%d concurrent copies succeeded, want 1", copies.Load())
	}

	scriptIsRejected := func() error {
		_, err := forwarder.Do("EVAL", "return redis.call('BITOP', 'NOT', 'another', 'large')", 0)
		if err == nil {
			t.Fatal("a script made a third copy")
		}
		if !strings.Contains(err.Error(), "than a node has memory for") {
			return fmt.Errorf("a copy in a script: got error %v", err)
		}
		return nil
	}
	proc.Eventually(t, proc.Timeout, "a rejection", scriptIsRejected)
	c.WantSameState()
	takePeak(t, leader)
	leader.Kill()
	proc.Eventually(t, proc.Timeout, "a rejection by the next leader", scriptIsRejected)
	takePeak(t, forwarder)
	takePeak(t, c.Node("node3"))
}
