package commands

import (
	"fmt"

	"github.com/raftkv/raftkv/fsm/feature"
)

// RedisVersion is the Redis version reported to clients. It is below 8, because applications expect
// JSON and search from Redis 8, and so that clients use CLUSTER SLOTS.
const RedisVersion = "7.4.7"

// formerRedisVersion is reported while the cluster version lacks some of Redis 7.4's options.
const formerRedisVersion = "7.2.4"

// redisVersion returns the version for HELLO, INFO and LOLWUT.
func (s caller) redisVersion() string {
	if s.srv.RedisVersion != "" {
		return s.srv.RedisVersion
	}
	if v := s.shared.Machine.Version(); v != 0 && v < feature.Redis88 {
		return formerRedisVersion
	}
	return RedisVersion
}

// reportsRedis reports whether redisVersion is at least the given release.
func (s caller) reportsRedis(major, minor int) bool {
	var gotMajor, gotMinor int
	_, _ = fmt.Sscanf(s.redisVersion(), "%d.%d", &gotMajor, &gotMinor) // the flag has been validated
	return gotMajor > major || gotMajor == major && gotMinor >= minor
}
