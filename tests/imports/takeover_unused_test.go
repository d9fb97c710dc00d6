//go:build integration

package imports

import (
	"testing"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

// A node has no cluster until its first write, but it saves Redis's files before that.
func TestNodeWithoutWritesRestarts(t *testing.T) {
	t.Parallel()
	s := newService(t, "--appendonly", "yes")
	start := func() *service { return s.raftkv("--redis-files", "yes") }
	start().do("SAVE")
	s.KillProcess()
	start().stop()
	start().stop()
	s.redis(realredis.Redis8).want("DBSIZE", "0")
}
