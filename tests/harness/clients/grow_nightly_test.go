//go:build linux && nightly

package clients

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestRoutedClientsThroughGrowth(t *testing.T) {
	plan, err := NewPlan("grow,single,sentinel,http,go-redis,ioredis,node-redis,redis-py,bullmq,upstash-redis,upstash-ratelimit")
	proc.Must(t, err)
	g := plan.Grows[0]
	g.Keys, g.MoveRate = 50_000, "1mb"
	growth, err := g.Run(paths(t))
	proc.Must(t, err)
	for _, failure := range growth.Failures() {
		t.Error(failure)
	}
	if growth.KillsInMoves == 0 {
		t.Error("no leader was killed while slots moved")
	}
}
