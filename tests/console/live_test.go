//go:build integration

package console

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A follower serves the pages, to a narrow window.
func TestPubSubAndDeletionByPrefix(t *testing.T) {
	c := proc.StartCluster(t, 2)
	c.Leader().MustDo("ACL", "SETUSER", "app", "on", ">app", "~app:mine:*", "&app:*", "+@read", "+@write", "+@pubsub")
	browse(t, "live.js", map[string]any{"url": c.Follower().URL("/"), "leader": c.Leader().URL("/pipeline")})
}
