//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A node that joins with an ID already in use must exit with a one-line remedy, without affecting
// the cluster.
func testJoinUnderTakenID(t *testing.T, c *proc.Cluster) {
	for _, taken := range []string{"node1", "node3"} {
		wantRefusal(t, proc.NewNode(t, taken, "--join", c.Nodes[0].Raft).Start(), "in use", "--node-id")
	}
	c.WaitVoters(3)
	c.Leader().MustDo("SET", "k", "v")
}

// checkClientsOfRemovedNode checks that a removed node redirects clients to the two members that remain.
func checkClientsOfRemovedNode(t *testing.T, leader, gone *proc.Node) {
	leader.MustDo("SET", "k", "v")
	proc.Eventually(t, proc.Timeout, "node detects its removal", func() error {
		s, err := gone.Status()
		if err == nil && (s.Role != "removed" || s.Leader != leader.RESP || len(s.Nodes) != 2) {
			err = errors.New(s.Role + " " + s.Leader)
		}
		return err
	})
	for _, cmd := range [][]any{{"SET", "k", "w"}, {"GET", "k"}, {"DBSIZE"}, {"FLUSHALL"}} {
		if _, err := gone.Do(cmd...); err == nil || !strings.HasPrefix(err.Error(), "MOVED ") || !strings.HasSuffix(err.Error(), " "+leader.RESP) {
			t.Errorf("%v: %v, want MOVED to %s", cmd, err, leader.RESP)
		}
	}
	if _, err := gone.ReadOnly().Get(ctx, "k").Result(); err == nil {
		t.Error("node served a read after READONLY")
	}
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{gone.RESP}, ReadTimeout: proc.Timeout})
	defer client.Close()
	if got, err := client.Get(ctx, "k").Result(); got != "v" || err != nil {
		t.Errorf("a cluster client that knows the removed node only: %q, %v", got, err)
	}
	proc.Eventually(t, proc.Timeout, "slot map lists the remaining two", func() error {
		reply, err := gone.Do("CLUSTER", "SLOTS")
		if err != nil {
			return err
		}
		// One range: first and last slot, then each node as host, port, id, metadata.
		got := fmt.Sprint(reply)
		if host, port, _ := net.SplitHostPort(leader.RESP); !strings.HasPrefix(got, fmt.Sprintf("[[0 16383 [%s %s ", host, port)) || strings.Contains(got, gone.ID) {
			return errors.New(got)
		}
		return nil
	})
}

// wantRefusal waits until n exits with an error, and checks its last log line.
func wantRefusal(t *testing.T, n *proc.Node, parts ...string) {
	t.Helper()
	if _, failed := errors.AsType[*exec.ExitError](n.Wait(proc.Timeout)); !failed {
		t.Errorf("%s has not exited with a nonzero status", n.ID)
	}
	for _, part := range parts {
		if line := n.LogTail(1); !strings.Contains(line, part) {
			t.Errorf("%s: last log line is %q, want %q in it", n.ID, line, part)
		}
	}
}

// A node that lost its disk can rejoin with the same ID after being removed. A node started on the
// old data directory must detect that it is no longer a member, or the voter would exist twice.
func testNodeReturnsWithoutItsDisk(t *testing.T, c *proc.Cluster) {
	old := c.Nodes[0]
	c.Leader().MustDo("SET", "k", "v")
	old.Kill()
	leader, dir, remedy := c.Leader(), old.Dir, "raftkv members replace "+old.ID
	old.Dir += ".empty" // the node has no --join, and must not bootstrap a second cluster
	wantRefusal(t, old.Start(), remedy)
	old.Dir = dir
	asking := proc.NewNode(t, old.ID, "--join", leader.Raft).Start()
	wantRefusal(t, asking, remedy)
	leader.MustDo("RAFT.LEAVE", old.ID)
	asking.Start().WaitReady(proc.Timeout)
	c.Nodes = append(without(c.Nodes, old), asking)
	c.WaitVoters(3)

	old.Start()
	proc.Eventually(t, proc.Timeout, "old node detects its removal", func() error {
		s, err := old.Status()
		if err == nil && s.Role != "removed" {
			err = errors.New(s.Role)
		}
		return err
	})
	old.AwaitLog(t, "a fresh --data-dir to join again")
	c.Leader().MustDo("SET", "k", "w")
	c.WaitCaughtUp(asking)
	if got, err := asking.ReadOnly().Get(ctx, "k").Result(); got != "w" {
		t.Errorf("GET k = %q, %v", got, err)
	}
	c.WaitVoters(3)
}
