//go:build integration

package sharding

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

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
