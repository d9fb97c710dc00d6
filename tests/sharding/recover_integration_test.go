//go:build integration

package sharding

import (
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A group is recovered from a replica that missed a move. It must not serve the slot that it gave away.
func TestRecoveredGroupForgetsAMove(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, other      string
		homeSize, g2Size int
		kept, moved      string
	}{
		{"g2", "home", 1, 3, "a", "foo"},
		{"home", "g2", 3, 1, "b", "bar"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := proc.StartSharded(t, 1, tt.homeSize)
			s.Add("g2", tt.g2Size)
			s.WaitBalanced()
			group, other := s.Groups[tt.name], s.Groups[tt.other].Nodes[0]
			for _, key := range []string{tt.kept, tt.moved} {
				proc.Eventually(t, proc.Timeout, "a write", func() error { return replyLacks(group.Leader(), "OK", "SET", key, "old") })
			}
			stale := group.Follower()
			group.WaitCaughtUp(stale)
			stale.Term()
			s.Move(resp.Slot(tt.moved), resp.Slot(tt.moved), tt.other)
			awaitReply(t, other, "OK", "SET", tt.moved, "new")
			for _, n := range group.Nodes {
				n.Kill()
			}

			proc.Must(t, runTool(t, "RAFT.GROUP ADD "+tt.name, "recover", "--yes", "--data-dir", stale.Dir))
			stale.Start().WaitReady(proc.Timeout)
			replyHas(t, stale, "CLUSTERDOWN", "GET", tt.moved)
			s.Admin("RAFT.GROUP", "ADD", tt.name, stale.Raft)
			s.WaitBalanced()
			awaitReply(t, stale, "old", "GET", tt.kept)
			awaitReply(t, stale, "MOVED", "GET", tt.moved)

			s.Admin("RAFT.GROUP", "REMOVE", "g2")
			s.WaitBalanced()
			awaitReply(t, s.Home.Leader(), "new", "GET", tt.moved)
		})
	}
}

// A member that missed the first ADD could not recover the home group safely.
func TestFirstGroupNeedsAllMembers(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 1, 3)
	stale := s.Home.Follower()
	s.Home.WaitCaughtUp(stale)
	stale.Term()
	s.Admin("SET", "missed", 1)
	g2 := s.StartGroup("g2", 1).Nodes[0]
	awaitReply(t, s.Home.Leader(), stale.ID+" is down or behind", "RAFT.GROUP", "ADD", "g2", g2.Raft)
	s.Admin("RAFT.LEAVE", stale.ID)
	s.Admin("RAFT.GROUP", "ADD", "g2", g2.Raft)
	for _, n := range s.Home.Nodes {
		n.Kill()
	}
	proc.Must(t, runTool(t, "nothing was changed (--accept other-groups", "recover", "--yes", "--data-dir", stale.Dir))
	proc.Must(t, runTool(t, "will serve all slots", "recover", "--data-dir", stale.Dir))
	proc.Must(t, runTool(t, "is now the only voter", "recover", "--yes", "--accept", "other-groups", "--data-dir", stale.Dir))
}
