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
	west := addLearners(t, proc.StartClusterOf(t, east), 2, "--join-password", "secret")
	kill(east)
	wantTool(t, 0, "is replaced by", west, "promote", "--isolated", "--wait", "1m")
	for _, n := range west {
		awaitReply(t, n, "default", "ACL", "USERS")
		n.SetPassword("")
		wantReply(t, n, "NOAUTH", "DBSIZE")
	}
}

// A learner cannot commit an edit without its voters, and that must not keep it from being promoted.
func TestPromotionCommitsPendingEdit(t *testing.T) {
	t.Parallel()
	east := proc.NewNode(t, "east1")
	west := addLearners(t, proc.StartClusterOf(t, east), 1)
	east.MustDo("CONFIG", "SET", "maxmemory", "1gb")
	awaitReply(t, west[0], "1073741824", "CONFIG", "GET", "maxmemory")
	kill(east)
	west[0].Term()
	west[0].Start("--maxmemory", "2gb")
	awaitReply(t, west[0], "setting-pending", "RAFT.DOCTOR")
	wantTool(t, 0, "is replaced by", west, "promote", "--isolated", "--wait", "1m")
	awaitReply(t, west[0], "2147483648", "CONFIG", "GET", "maxmemory")
}
