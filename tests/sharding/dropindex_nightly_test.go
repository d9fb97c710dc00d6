//go:build nightly

package sharding

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestDropOfDocumentsSurvivesAFailover(t *testing.T) {
	t.Parallel()
	const documents = 60_000 // several strides
	c := proc.StartCluster(t, 3)
	// A busy machine may cause elections during the setup, so each step finds the leader again and can be repeated.
	const batch = 2000
	const script = "for i = ARGV[1], ARGV[2] do redis.call('HSET', 'd:' .. i, 'n', i, 'value', ARGV[3]) end return 1"
	onLeader := func(args ...any) {
		proc.Eventually(t, proc.Timeout, fmt.Sprint(args[0]), func() error {
			if _, err := c.Leader().Do(args...); err != nil && !strings.Contains(err.Error(), "Index already exists") {
				return err
			}
			return nil
		})
	}
	for from := 0; from < documents; from += batch {
		onLeader("EVAL", script, 0, from, from+batch-1, strings.Repeat("x", 200))
	}
	onLeader("HSET", "other", "n", 1)
	onLeader("FT.CREATE", "i", "PREFIX", 1, "d:", "FILTER", "exp(1) + log(2) > 0", "SCHEMA", "n", "NUMERIC", "NOINDEX")
	for _, n := range c.Nodes {
		c.WaitCaughtUp(n)
	}
	leader := c.Leader()
	follower := c.Nodes[(slices.Index(c.Nodes, leader)+1)%len(c.Nodes)]

	patient := redis.NewClient(&redis.Options{Addr: follower.RESP, ReadTimeout: -1, MaxRetries: -1})
	defer patient.Close()
	done := make(chan error, 1)
	go func() { done <- patient.Do(ctx, "FT.DROPINDEX", "i", "DD").Err() }()
	for len(done) == 0 && leader.MustDo("DBSIZE").(int64) > documents {
	}
	leader.Kill()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	awaitReply(t, follower, "[]", "FT._LIST")
	if n := follower.MustDo("DBSIZE"); n != int64(1) {
		t.Errorf("%v keys remain, want 1", n)
	}
}
