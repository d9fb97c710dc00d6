//go:build integration && nightly

package programs

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// phpredis discovers the leader when a RedisCluster is constructed, so each web request finds the
// current leader.
func TestPHPThroughFailover(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	const request = `
		$redis = new RedisCluster(null, explode(" ", getenv("REDIS_NODES")));
		echo $redis->eval('return redis.call("INCR", KEYS[1])', ["visits"], 1);`
	for visit := 1; visit <= 5; visit++ {
		if got := run(t, program(c, "php", "-r", request)); got[0] != fmt.Sprint(visit) {
			t.Fatalf("visit %d: %s", visit, got)
		}
		if visit == 3 {
			c.Leader().Kill()
			c.Leader() // wait for the next leader
		}
	}
}
