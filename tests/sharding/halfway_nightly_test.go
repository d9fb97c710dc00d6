//go:build nightly

package sharding

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestChangeThatDoesNotFitIsRefused(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 2, 1, "--maxmemory", "16mb")
	home, client := operator{t, s.Home.Leader()}, s.Client()
	for i := range 200 {
		proc.Must(t, client.SetRange(ctx, fmt.Sprint("key", i), 100_000, "v").Err())
	}
	const reason = "maxmemory is 16 MiB"
	dialText(t, home.node.RESP).send("RAFT.GROUP REMOVE g2", "RAFT.GROUP REMOVE home FORCE", "RAFT.GROUP MOVE 0 16383 g2").want(reason, reason, reason)
	home.run("group remove g2 --wait 10s", 1, "nothing was changed", "group home would hold")
	if groups := s.WaitBalanced(); groups[0].Slots != 8192 {
		t.Errorf("got %+v, want no change", groups)
	}
	proc.Fill(t, client, "small", 500)

	s.Admin("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
	home.run("group remove g2", 1, "would evict keys; FORCE accepts this")
	home.run("group remove g2 --force --wait 1m", 0, "Removed group g2")
}

func TestWaitingCommandReportsACancellation(t *testing.T) {
	t.Parallel()
	s := proc.ShardedOf(t, proc.StartCluster(t, 1), "--leader-wait", "1s")
	s.Admin("CONFIG", "SET", "move-rate", 0)
	home, g2 := s.Home.Leader(), s.StartGroup("g2", 1).Leader()
	result := make(chan error, 1)
	go func() {
		result <- proc.Poll(proc.Timeout, func() error { // g2 may still be bootstrapping
			return runTool(t, "was canceled", "group", "add", "g2", g2.Raft, "--node", home.RESP, "--wait", "1m")
		})
	}()
	awaitReply(t, g2, "home", "RAFT.GROUP", "LIST")
	awaitReply(t, g2, "OK", "RAFT.GROUP", "CANCEL")
	proc.Must(t, <-result)
	home.Kill()
	if reply, err := g2.Do("RAFT.GROUP", "CANCEL"); err == nil {
		t.Errorf("got %v without the home group", reply)
	}
}

func TestRemoveDeadGroupWithoutSlots(t *testing.T) {
	t.Parallel()
	s := proc.ShardedOf(t, proc.StartCluster(t, 1, "--leader-wait", "1s"))
	s.Admin("CONFIG", "SET", "move-rate", 0)
	home := operator{t, s.Home.Leader()}
	s.Add("g2", 1).Leader().Kill()
	home.node.MustDo("RAFT.GROUP", "REMOVE", "g2", "FORCE")
	home.run("group list", 0, "one group")
	home.run("backup "+filepath.Join(t.TempDir(), "all.rdb"), 0, "all.rdb")
}
