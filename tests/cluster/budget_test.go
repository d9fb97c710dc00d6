//go:build integration

package cluster

import (
	"errors"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A forwarded pipeline spans several entries, and the leader is killed between its first and its
// last. Each command is applied once and in order, and the client sees no error.
func testDeferredPipelineSurvivesFailover(t *testing.T, c *proc.Cluster) {
	leader, node := c.Leader(), c.Follower()
	client := redis.NewClient(&redis.Options{Addr: node.RESP, MaxRetries: -1, ReadTimeout: proc.Timeout})
	defer client.Close()
	// The script is fast at first, so that all calls share one proposal.
	const script, calls = "for i = 1, ARGV[1] do end return redis.call('INCR', KEYS[1])", 5
	for range 100 {
		proc.Must(t, client.Eval(ctx, script, []string{"warm"}, 0).Err())
	}
	pipe := client.Pipeline()
	for range calls {
		pipe.Eval(ctx, script, []string{"n"}, 11_000_000) // more than an entry's budget
		pipe.Get(ctx, "n")
	}
	var results []redis.Cmder
	done := make(chan error, 1)
	go func() {
		var err error
		results, err = pipe.Exec(ctx)
		done <- err
	}()
	proc.Eventually(t, proc.Timeout, "the first call is applied", func() error {
		if leader.MustDo("EXISTS", "n") != int64(1) {
			return errors.New("not yet")
		}
		return nil
	})
	leader.Kill()
	proc.Must(t, <-done)
	for i := range calls {
		n, _ := results[2*i].(*redis.Cmd).Int()
		read, _ := results[2*i+1].(*redis.StringCmd).Int()
		if n != i+1 || read != i+1 {
			t.Errorf("call %d returned %d, and the GET after it %d", i+1, n, read)
		}
	}
	if n, err := client.Get(ctx, "n").Int(); n != calls || err != nil {
		t.Errorf("the counter is %d, %v; want %d", n, err, calls)
	}
}
