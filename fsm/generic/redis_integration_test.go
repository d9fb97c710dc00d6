//go:build integration

package generic

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// startRedis starts the reference Redis version.
func startRedis(t *testing.T) *realRedis {
	t.Helper()
	return &realRedis{t, realredis.Followed.Run(t).Client(t)}
}

// startRedis70 starts Redis 7.0 and sets our cluster version below feature.Redis72. It covers
// behavior that 7.2 shares with 7.0 but Valkey, our stand-in for 7.2, does not.
func startRedis70(t *testing.T, our *ours) *realRedis {
	t.Helper()
	our.version = feature.Redis72 - 1
	return &realRedis{t, realredis.Former.Run(t).Client(t)}
}

// withRedis runs test in RESP2 and RESP3, each time with a fresh Redis and a fresh keyspace.
func withRedis(t *testing.T, test func(t *testing.T, real *realRedis, our *ours)) {
	t.Helper()
	withServer(t, func(t *testing.T, _ *ours) *realRedis { return startRedis(t) }, test)
}

// withRedis70 is like withRedis but uses startRedis70.
func withRedis70(t *testing.T, test func(t *testing.T, real *realRedis, our *ours)) {
	t.Helper()
	withServer(t, startRedis70, test)
}

func withServer(t *testing.T, start func(*testing.T, *ours) *realRedis, test func(t *testing.T, real *realRedis, our *ours)) {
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
