//go:build nightly

package sharding

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Clients have all of maxmemory, whether their group holds a part of a move that is then canceled, or the copy of
// a finished one.
func TestMovesTakeNoMemoryFromClients(t *testing.T) {
	t.Parallel()
	const maxMemory, own = 4 << 20, 4<<20 - 100_000
	for _, policy := range []string{"noeviction", "allkeys-lru"} {
		t.Run(policy, func(t *testing.T) {
			s := proc.StartSharded(t, 2, 1, "--maxmemory", fmt.Sprint(maxMemory), "--maxmemory-policy", policy)
			source, target, slot := s.Home.Leader(), s.Groups["g2"].Leader(), resp.Slot(largeKey)
			fill := func(n *proc.Node, tag string) {
				n.MustDo("SETRANGE", tag+"large", own, "x")
				n.MustDo("SET", tag+"small", "x")
				if got := n.MustDo("DBSIZE"); got != int64(2) {
					t.Fatalf("got %v keys, want 2", got)
				}
			}
			runPages(t, source, 2, keysOfPage("MSET", largeKey+"%d", "%01000d"))
			s.Admin("CONFIG", "SET", "move-rate", 1) // one payload, and no more
			s.Admin("RAFT.GROUP", "MOVE", slot, slot, "g2")
			awaitData(t, target, 200_000, 400_000)
			fill(target, "{foo}")
			s.Move(slot, slot, "home")
			replyHas(t, target, "2", "DEL", "{foo}large", "{foo}small")
			awaitData(t, target, 0, 0)

			s.Admin("CONFIG", "SET", "move-rate", "32mb")
			s.Move(slot, slot, "g2")
			replyHas(t, target, "1000", "DBSIZE")
			fill(source, "{bar}")
		})
	}
}

// The target of a move is recovered from a copy of its directory that predates the move.
func TestRecoveryTakesTheSourcesCopy(t *testing.T) {
	t.Parallel()
	for name, lost := range map[string][]string{"target": {"g2"}, "both sides": {"home", "g2"}} {
		t.Run(name, func(t *testing.T) {
			s := proc.StartSharded(t, 2, 1)
			target, old, slot := s.Groups["g2"].Nodes[0], filepath.Join(t.TempDir(), "old"), resp.Slot(largeKey)
			s.Admin("SET", largeKey, "before the move")
			target.Term()
			proc.Must(t, os.CopyFS(old, os.DirFS(target.Dir)))
			target.Start().WaitReady(proc.Timeout)
			s.Move(slot, slot, "g2")
			target.Kill()
			target.Dir = old
			if len(lost) == 1 { // the operator first tries to just start it
				target.Start().WaitReady(proc.Timeout)
				awaitTool(t, "runs on an old copy", "status", "--node", s.Home.Leader().RESP)
			}
			for _, group := range lost {
				n := s.Groups[group].Nodes[0]
				n.Kill()
				proc.Must(t, runTool(t, "RAFT.GROUP ADD "+group, "recover", "--yes", "--data-dir", n.Dir))
				n.Start().WaitReady(proc.Timeout)
				s.Admin("RAFT.GROUP", "ADD", group, n.Raft, "FORCE")
			}
			s.WaitBalanced()
			replyHas(t, target, "before the move", "GET", largeKey)
			awaitTool(t, fmt.Sprintf("takes slots [%d] from group home", slot), "group", "list", "--node", target.RESP)
			s.Admin("CONFIG", "SET", "move-retention", 0)
			awaitData(t, s.Home.Leader(), 0, 0)
		})
	}
}
