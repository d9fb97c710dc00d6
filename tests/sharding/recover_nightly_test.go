//go:build nightly

package sharding

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestEmptyGroupReplacesLostOne(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 2, 1)
	home, lost := s.Home.Nodes[0], s.Groups["g2"].Nodes[0]
	empty := s.StartGroup("g2", 1).Nodes[0]
	awaitReply(t, home, "already has a running group", "RAFT.GROUP", "ADD", "g2", empty.Raft)
	lost.Kill()
	awaitReply(t, home, "FORCE", "RAFT.GROUP", "ADD", "g2", empty.Raft)
	s.Admin("RAFT.GROUP", "ADD", "g2", empty.Raft, "FORCE")
	awaitReply(t, empty, "OK", "SET", "foo", "new")
	awaitReply(t, lost.Start(), "was removed", "GET", "foo")
}
