//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// startDroppingCluster starts three nodes. While the last node is a follower, it drops the tail of
// every entry with multiple proposals.
func startDroppingCluster(t *testing.T, flags ...string) (c *proc.Cluster, bad *proc.Node) {
	t.Helper()
	var nodes []*proc.Node
	for i := range 3 {
		n := proc.NewNode(t, fmt.Sprintf("node%d", i+1), flags...)
		n.Binary = proc.BuildFaults(t)
		nodes = append(nodes, n)
	}
	bad = nodes[2]
	bad.Env = []string{"RAFTKV_FAULT=drop-tail"}
	return proc.StartClusterOf(t, nodes...), bad
}

// verdict runs an audit, and fails the test on error.
func verdict(t *testing.T, n *proc.Node) (all string, nodes map[string]string) {
	t.Helper()
	all, nodes, err := n.Audit()
	proc.Must(t, err)
	return all, nodes
}

// awaitDiverged waits until the node reports that it has diverged.
func awaitDiverged(t *testing.T, n *proc.Node) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, n.ID+" has diverged", func() error {
		s, err := n.Status()
		if err == nil && s.Role != "diverged" {
			err = errors.New(s.Role)
		}
		return err
	})
}

// An audit finds a node that drops a batch's tail. The node stops serving, also after a
// restart, and one command rebuilds it.
func TestAuditDetectsDroppedTail(t *testing.T) {
	t.Parallel()
	c, bad := startDroppingCluster(t)
	const subscribe, subscribed = "SUBSCRIBE news\r\n", "*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n"
	subscriber := respclient.Open(t, bad.RESP, proc.Timeout)
	proc.Must(t, subscriber.RoundTrip(subscribe, subscribed))
	w := startWriters(t, c, 8) // so that entries hold several proposals
	w.awaitWrite(t, proc.Timeout, "at first")
	began := time.Now()
	proc.Eventually(t, proc.Timeout, "an audit finds node3", func() error {
		all, nodes := verdict(t, c.Nodes[0])
		if all != "differs" || nodes["node3"] != "differs" || nodes["node1"] != "ok" || nodes["node2"] != "ok" {
			return fmt.Errorf("%s: %v", all, nodes)
		}
		return nil
	})
	t.Logf("found after %.1f s", time.Since(began).Seconds())
	awaitDiverged(t, bad)
	if _, err := subscriber.ReadAll(); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("a subscriber of the diverged node is still connected")
	}

	reader := bad.ReadOnly()
	if err := reader.Get(ctx, "w0:0").Err(); err == nil || !strings.HasPrefix(err.Error(), "MOVED") {
		t.Errorf("GET at the diverged node after READONLY: %v, want MOVED", err)
	}
	if err := reader.DBSize(ctx).Err(); err != nil { // through the leader
		t.Errorf("DBSIZE: %v", err)
	}
	if err := bad.Ready(); err == nil {
		t.Error("the diverged node reports ready")
	}
	bad.Kill()
	bad.Env, bad.Flags = nil, append(bad.Flags, "--follower-mode", "forward")
	bad.Start()
	awaitDiverged(t, bad)
	for _, command := range []string{subscribe, "BLPOP queue 0\r\n"} {
		conn := respclient.Open(t, bad.RESP, proc.Timeout) // in this mode, the node disconnects a client after the error
		proc.Must(t, conn.Send(command))
		if got, err := conn.ReadLine(); !strings.HasPrefix(got, "-CLUSTERDOWN") {
			t.Errorf("%q at the diverged node: got %q, %v, want CLUSTERDOWN", command, got, err)
		}
	}
	if err := bad.Ready(); err == nil {
		t.Error("the diverged node is ready after a restart")
	}
	w.awaitWrite(t, proc.Timeout, "with node3 diverged")

	began = time.Now()
	if reply := c.Nodes[0].MustDo("RAFT.REBUILD", bad.ID); reply != "OK" {
		t.Fatalf("RAFT.REBUILD: %v", reply)
	}
	t.Logf("rebuilt in %.2f s", time.Since(began).Seconds())
	proc.Must(t, respclient.Open(t, bad.RESP, proc.Timeout).RoundTrip(subscribe, subscribed))
	w.awaitWrite(t, proc.Timeout, "after the rebuild")
	w.end()
	c.WaitCaughtUp(bad)
	if all, nodes := verdict(t, bad); all != "ok" {
		t.Errorf("after the rebuild: %s: %v", all, nodes)
	}
	proc.WantKeys(t, c.Nodes, w.acked)
	bad.Kill()
	bad.Start().WaitReady(proc.Timeout)
	c.WaitCaughtUp(bad)
	if all, nodes := verdict(t, bad); all != "ok" {
		t.Errorf("after a restart: %s: %v", all, nodes)
	}
	proc.WantKeys(t, []*proc.Node{bad}, w.acked)
}

// Audits run automatically and are reported in INFO and /metrics.
func TestAutomaticAudit(t *testing.T) {
	t.Parallel()
	c, bad := startDroppingCluster(t, "--audit-interval", "1s")
	w := startWriters(t, c, 8)
	w.awaitWrite(t, proc.Timeout, "at first")
	began := time.Now()
	awaitDiverged(t, bad)
	t.Logf("found after %.1f s", time.Since(began).Seconds())
	// The node marks itself as diverged before the leader receives its response.
	proc.Eventually(t, proc.Timeout, "the leader shows it", func() error {
		info := c.Nodes[0].Client().Info(ctx, "raft").Val()
		lines := strings.Split(info, "\r\n")
		if !slices.Contains(lines, "raft_last_audit_verdict:differs") || slices.Contains(lines, "raft_last_audit_index:0") {
			return fmt.Errorf("INFO raft: %s", info)
		}
		return nil
	})
	w.end()
	if err := bad.Client().Set(ctx, "k", "v", 0).Err(); err == nil || !strings.HasPrefix(err.Error(), "MOVED") {
		t.Errorf("SET at the diverged node: %v, want MOVED", err)
	}
}
