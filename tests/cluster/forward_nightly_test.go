//go:build integration && nightly

package cluster

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func testForwardedLargeValues(t *testing.T, c *proc.Cluster) {
	node := c.Follower()
	client := plain(t, node)
	value := bytes.Repeat([]byte("0123456789"), 500_000)
	length := int64(0)
	steps, stop := traffic(t, 1, func(int) error {
		p := client.Pipeline()
		p.Set(ctx, "before", "x", 0)
		grown := p.Append(ctx, "large", string(value))
		p.Set(ctx, "after", "x", 0)
		if _, err := p.Exec(ctx); err != nil {
			return err
		}
		if length += int64(len(value)); grown.Val() != length {
			return fmt.Errorf("the value has %d bytes, want %d", grown.Val(), length)
		}
		if length < 20<<20 {
			return nil
		}
		length = 0
		return client.Del(ctx, "large").Err()
	})
	for round := 2; round < 6; round++ {
		awaitSteps(t, steps, 1)
		replaceLeader(t, c, node, round)
	}
	stop()
	tx := client.TxPipeline()
	tx.Set(ctx, "large", value, 0)
	read := tx.Get(ctx, "large")
	if _, err := tx.Exec(ctx); err != nil || read.Val() != string(value) {
		t.Errorf("a transaction read %d bytes, %v; want the %d that it wrote", len(read.Val()), err, len(value))
	}
}

// Eviction on the leader accounts for key accesses on all nodes.
func TestEvictionCountsFollowerAccesses(t *testing.T) {
	t.Parallel()
	c := forwarding(t, "--maxmemory", "1mb", "--maxmemory-policy", "allkeys-lfu")
	client := plain(t, c.Follower())
	value := strings.Repeat("x", 1000)
	var hot []string
	for i := range 50 {
		hot = append(hot, fmt.Sprint("hot", i))
		proc.Must(t, client.Set(ctx, hot[i], value, 0).Err())
	}
	for round := range 100 {
		p := client.Pipeline()
		p.MGet(ctx, hot...)
		for i := range 50 {
			p.Set(ctx, fmt.Sprint("cold", round, "-", i), value, 0)
		}
		_, err := p.Exec(ctx)
		proc.Must(t, err)
	}
	if left := client.Exists(ctx, hot...).Val(); left < 45 {
		t.Errorf("%d of the 50 hot keys remain", left)
	}
}

func TestLargeValuesAndAccessStatistics(t *testing.T) {
	t.Parallel()
	c := forwarding(t)
	proc.RunScenarios(t, c, c.Reset, testForwardedLargeValues, testAccessStatisticsAreClusterWide)
}
