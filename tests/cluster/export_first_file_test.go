//go:build integration

package cluster

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// The test's Redis 8 is built without modules, and exits when its first file needs one.
func TestReplicaWithoutModuleForItsFileIsReported(t *testing.T) {
	t.Parallel()
	for write, reason := range map[string]string{
		"JSON.SET private $ 1":           "needs the module for ReJSON-RL",
		"FT.CREATE private SCHEMA f TAG": "needs the search module",
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			n := proc.NewNode(t, "n1", append([]string{"--export-target", "redis-8"}, exporting...)...).Start().WaitReady(proc.Timeout)
			n.MustDo(words(write)...)
			follow(t, realredis.Redis8, n)
			awaitStall(t, n, reason)
		})
	}
}
