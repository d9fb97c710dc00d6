//go:build integration && nightly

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
