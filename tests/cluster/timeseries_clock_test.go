//go:build integration

package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// A client sends a sample every 20 ms without waiting, with 80 ms between the nodes.
func TestSamplesWithoutATimeAreAllKept(t *testing.T) {
	t.Parallel()
	var nodes []*proc.Node
	for i := range 3 {
		n := proc.NewNode(t, fmt.Sprint("node", i+1), "--follower-mode", "forward")
		n.Flags = append(n.Flags, "--raft-advertise", startDelayProxy(t, n.Raft, 80*time.Millisecond))
		nodes = append(nodes, n)
	}
	c := proc.StartClusterOf(t, nodes...)
	leader, follower := c.Leader(), c.Follower()
	for _, tt := range []struct {
		name, policy string
		at           *proc.Node
		midway       func()
	}{
		{"at the leader", "BLOCK", leader, func() {}},
		{"at the leader, with LAST", "LAST", leader, func() {}},
		{"at a follower", "BLOCK", follower, func() {}},
		{"across a failover", "BLOCK", follower, leader.Kill},
	} {
		const samples = 40
		tt.at.MustDo("TS.CREATE", tt.name, "DUPLICATE_POLICY", tt.policy)
		conn, ticker := respclient.Open(t, tt.at.RESP, proc.Timeout), time.NewTicker(20*time.Millisecond)
		for i := range samples {
			if <-ticker.C; i == samples/2 {
				tt.midway()
			}
			proc.Must(t, conn.Send(respclient.Encode("TS.ADD", tt.name, "*", fmt.Sprint(i))))
		}
		ticker.Stop()
		acknowledged := 0
		for range samples {
			if reply, err := conn.Receive(); err == nil && reply.Err() == nil {
				acknowledged++
			}
		}
		stored, err := tt.at.Client().TSRange(context.Background(), tt.name, 0, 1<<60).Result()
		proc.Must(t, err)
		if t.Logf("%s: %d acknowledged, %d stored", tt.name, acknowledged, len(stored)); acknowledged != samples || len(stored) != samples {
			t.Errorf("%s: want %d samples", tt.name, samples)
			continue
		}
		for i, s := range stored {
			if s.Value != float64(i) {
				t.Fatalf("%s: sample %d has the value %v", tt.name, i, s.Value)
			}
		}
	}
}

// A pipeline that quickly follows the reply to a blocked command must not be taken for input that arrived during the wait.
func TestSampleAfterABlockedCommandIsNotBackdated(t *testing.T) {
	t.Parallel()
	n := proc.StartCluster(t, 1).Leader()
	pusher := respclient.Open(t, n.RESP, proc.Timeout)
	for i := range 5 {
		const wait = 100 * time.Millisecond
		conn := respclient.Open(t, n.RESP, proc.Timeout)
		proc.Must(t, conn.Send("BLPOP list 0\r\n"))
		awaitBlocked(t, n, 1)
		time.Sleep(wait)
		pushed := time.Now().UnixMilli()
		proc.Must(t, pusher.Send("RPUSH list x\r\n"))
		proc.Must(t, conn.Expect("*2\r\n$4\r\nlist\r\n$1\r\nx\r\n"))
		sample, err := conn.Do(fmt.Sprintf("TS.ADD series%d * 1\r\nPING\r\n", i))
		proc.Must(t, err)
		proc.Must(t, sample.Err())
		if early := pushed - sample.Int; early > wait.Milliseconds()/4 {
			t.Errorf("the sample's time is %d ms before it was sent", early)
		}
	}
}

func testBlockedReadReturnsItsSamplesAtTheTimeout(t *testing.T, c *proc.Cluster) {
	c.Leader().MustDo("TS.ADD", "k", 10, 1)
	const sample = "*1\r\n*2\r\n:10\r\n+1\r\n"
	for _, n := range c.Nodes {
		conn := respclient.Open(t, n.RESP, proc.Timeout)
		proc.Must(t, conn.RoundTrip("TS.READ k + BLOCK 20 2\r\nTS.READ k $ BLOCK 20 1\r\nTS.READ absent - BLOCK 20 1\r\n", sample+"*0\r\n*0\r\n"))
		proc.Must(t, conn.RoundTrip("SET s v\r\nTS.READ k - BLOCK 20 2\r\nTS.READ k - BLOCK 20 1\r\nDEL s\r\n", "+OK\r\n"+sample+sample+":1\r\n"))
	}
}
