//go:build integration

package drills

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/drill"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A slow disk outweighs a priority. Even a standalone port changes only its own node's priority.
func TestPriorityChangesAtRuntime(t *testing.T) {
	t.Parallel()
	nodes := drill.NewNodes(t, []string{"--follower-mode=forward"})
	for _, n := range nodes {
		proc.SmallDisk(t, n, volume) // a busy machine's disk may be slow
	}
	preferred, slow := nodes[1], nodes[2]
	slow.Binary, slow.Env, slow.Flags = proc.BuildFaults(t), []string{slowDiskEnv}, append(slow.Flags, "--leader-priority=9")
	d := drill.Start(t, "", nodes)
	if d.Observer.MustDo("RAFT.TRANSFER"); d.Leader() == slow {
		t.Fatal("the slow node was preferred")
	}
	d.Leader().MustDo("RAFT.TRANSFER", nodes[0].ID)
	preferred.MustDo("CONFIG", "SET", "leader-priority", "5", "slowlog-max-len", "7")
	awaitReport(t, preferred, "the preferred leader", func(r *report) bool { return r.Leader == preferred.ID })
	wantOutput(t, "members transfer --node "+preferred.RESP, 0, preferred.ID+" has a higher priority.*CONFIG SET leader-priority 0")
}
