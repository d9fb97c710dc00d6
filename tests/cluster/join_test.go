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
func TestJoinUnderTakenID(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3)
	for _, taken := range []string{"node1", "node3"} {
		n := proc.NewNode(t, taken, "--join", c.Nodes[0].Raft).Start()
		var status *exec.ExitError
		if err := n.Wait(proc.Timeout); !errors.As(err, &status) {
			t.Errorf("%s: exited with %v, want nonzero status", taken, err)
		}
		if line := n.LogTail(1); !strings.Contains(line, "in use") || !strings.Contains(line, "--node-id") {
			t.Errorf("%s: last log line is %q", taken, line)
		}
	}
	c.WaitVoters(3)
	c.Leader().MustDo("SET", "k", "v")
}

// A removed node redirects clients to its former cluster.
func TestClientsOfRemovedNode(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3)
	gone := c.Follower()
	leader := c.Leader()
	leader.MustDo("SET", "k", "v")
	leader.MustDo("RAFT.LEAVE", gone.ID)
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
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{gone.RESP}})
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
