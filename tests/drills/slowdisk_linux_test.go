//go:build integration

package drills

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/drill"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestLatencyOfPipelines(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1")
	n.Binary, n.Env = proc.BuildFaults(t), []string{slowDiskEnv}
	client := n.Start().WaitReady(proc.Timeout).Client()
	drill.Repeat(t, time.Millisecond, func(ctx context.Context) {
		_, _ = client.Pipelined(ctx, func(p redis.Pipeliner) error { // fails when the test ends
			for i := range 100 {
				p.Set(ctx, fmt.Sprint(i), "v", 0)
			}
			return nil
		})
	})
	r := awaitReport(t, n, "a latency", func(r *report) bool {
		return len(r.Members) == 1 && r.Members[0].Node != nil && r.Members[0].Node.Load.LatencyP50 > 0
	})
	if got := r.Members[0].Node.Load.LatencyP50; got < 60 {
		t.Errorf("the median latency is %v ms, but every write waits 60 ms for the disk", got)
	}
}

// A slow disk outweighs a priority. Even a standalone port changes only its own node's priority.
func TestPriorityChangesAtRuntime(t *testing.T) {
	t.Parallel()
	nodes := drill.NewNodes(t, []string{"--follower-mode=forward"})
	for _, n := range nodes {
		proc.SmallDisk(t, n, volume) // a busy machine's disk may be slow
	}
	preferred, slow := nodes[1], nodes[2]
	slow.Binary, slow.Env, slow.Flags = proc.BuildFaults(t), []string{slowDiskEnv}, append(slow.Flags, "--leader-priority=9")
	d := drill.Start(t, "", nodes)
	if d.Observer.MustDo("RAFT.TRANSFER"); d.Leader() == slow {
		t.Fatal("the slow node was preferred")
	}
	d.Leader().MustDo("RAFT.TRANSFER", nodes[0].ID)
	preferred.MustDo("CONFIG", "SET", "leader-priority", "5", "slowlog-max-len", "7")
	awaitReport(t, preferred, "the preferred leader", func(r *report) bool { return r.Leader == preferred.ID })
	wantOutput(t, "members transfer --node "+preferred.RESP, 0, preferred.ID+" has a higher priority.*CONFIG SET leader-priority 0")
}
