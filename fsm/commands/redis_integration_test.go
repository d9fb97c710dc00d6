//go:build integration

package commands

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/realredis"
)

// startRedis starts the Redis version that we follow.
func startRedis(t *testing.T) *realRedis {
	t.Helper()
	return &realRedis{t, realredis.Followed.Run(t).Client(t)}
}

// startRedis70 starts Redis 7.0, and sets our side to a cluster version below Redis72.
// Much of it is the same in 7.2 but not in Valkey, which we test instead of 7.2.
func startRedis70(t *testing.T, our *ours) *realRedis {
	t.Helper()
	our.version = feature.Redis72 - 1
	return &realRedis{t, realredis.Former.Run(t).Client(t)}
}

// beside runs a test in RESP2 and in RESP3, each with a real Redis and ours, both fresh.
func beside(t *testing.T, test func(t *testing.T, real *realRedis, our *ours)) {
	t.Helper()
	besideThis(t, func(t *testing.T, _ *ours) *realRedis { return startRedis(t) }, test)
}

// beside70 is beside with startRedis70.
func beside70(t *testing.T, test func(t *testing.T, real *realRedis, our *ours)) {
	t.Helper()
	besideThis(t, startRedis70, test)
}

func besideThis(t *testing.T, start func(*testing.T, *ours) *realRedis, test func(t *testing.T, real *realRedis, our *ours)) {
	t.Helper()
	for proto := 2; proto <= 3; proto++ {
		t.Run(fmt.Sprintf("RESP%d", proto), func(t *testing.T) {
			our := newOurs(proto)
			real := start(t, our)
			real.do("HELLO", strconv.Itoa(proto))
			test(t, real, our)
		})
	}
}
