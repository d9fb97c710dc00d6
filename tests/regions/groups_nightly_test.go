//go:build nightly

package regions

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A lost group without learners is replaced by an empty one, after which the promoted groups serve.
func TestGroupWithoutLearners(t *testing.T) {
	t.Parallel()
	s := startTwoGroups(t)
	kill(s.east["home"], s.east["g2"], s.west["g2"])
	home := []*proc.Node{s.west["home"]}
	wantTool(t, 1, "--without-group g2", home, "promote", "--isolated")
	wantTool(t, 1, "RAFT.GROUP ADD g2", home, "promote", "--isolated", "--without-group", "g2", "--wait", "1m")
	awaitReply(t, home[0], "OK", "RAFT.GROUP", "ADD", "g2", s.StartGroup("g2", 1).Nodes[0].Raft, "FORCE")
	wantTool(t, 0, "accepts writes", home, "promote", "--isolated", "--without-group", "g2", "--wait", "1m")
	awaitReply(t, home[0], "old", "GET", "b")
}
