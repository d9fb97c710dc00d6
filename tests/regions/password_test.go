//go:build integration

package regions

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The learners lack --requirepass, so they have the password only from the voter that is lost.
func TestPromotionKeepsInheritedPassword(t *testing.T) {
	t.Parallel()
	east := proc.NewNode(t, "east1", "--requirepass", "secret")
	east.SetPassword("secret")
	west := addLearners(t, proc.StartClusterOf(t, east), 2)
	kill(east)
	wantTool(t, 0, "is replaced by", west, "promote", "--isolated", "--wait", "1m")
	for _, n := range west {
		awaitReply(t, n, "default", "ACL", "USERS")
		n.SetPassword("")
		wantReply(t, n, "NOAUTH", "DBSIZE")
	}
}
