package sharding

import (
	"fmt"
	"path/filepath"
	"strings"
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

func TestNewGroupNeedsTheArchive(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := proc.ShardedOf(t, proc.StartCluster(t, 1, "--backup-to", dir))
	home, g2 := s.Home.Leader(), s.StartGroup("g2", 1).Leader()
	awaitReply(t, home, "--backup-to", "RAFT.GROUP", "ADD", "g2", g2.Raft)
	g2.Kill()
	g2.Start("--backup-to", dir).WaitReady(proc.Timeout)
	s.Admin("RAFT.GROUP", "ADD", "g2", g2.Raft)
}

// Each change stops halfway, because its target runs out of memory or dies. The command line reports that, and a
// cancellation names the finished moves.
func TestChangesFailHalfway(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, prepare, change, source string
		dies                          bool
	}{
		{"add", "", "add g2 ADDR", "home", true},
		{"remove", "add g2 ADDR", "remove g2", "g2", false},
		{"move", "add g2 ADDR", "move 0 16383 g2", "home", false},
		{"unpin", "add g2 ADDR,move 0 16383 home", "move 0 16383 *", "home", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := proc.ShardedOf(t, proc.StartCluster(t, 1))
			home, g2 := operator{t, s.Home.Leader()}, s.StartGroup("g2", 1).Leader()
			line := func(text string) string { return "group " + strings.Replace(text, "ADDR", g2.Raft, 1) }
			for step := range strings.SplitSeq(tt.prepare, ",") {
				home.run(line(step), 0, "")
			}
			// Empty slots move at any rate, and the first with data takes until the test ends.
			client, value := s.Client(), strings.Repeat("v", 128<<10)
			var keys []string
			for i := range 16 {
				keys = append(keys, fmt.Sprint("{foo}", i), fmt.Sprint("{bar}", i))
			}
			for _, key := range keys {
				proc.Must(t, client.Set(ctx, key, value, 0).Err())
			}
			s.Admin("CONFIG", "SET", "move-rate", "1kb")
			moved := "Moved from " + tt.source + ": slots "
			home.run(line(tt.change+" --wait 1s"), 1, moved, "raftkv group cancel")
			home.run("group list", 0, "of about 2")

			cause := "does not have the memory"
			if tt.dies {
				cause = "A change to the groups is waiting for it"
				g2.Kill()
			} else {
				s.Admin("CONFIG", "SET", "maxmemory", "3mb")
			}
			_, _ = home.node.Do("CONFIG", "SET", "move-rate", "32mb") // a dead group does not confirm it
			if text := home.run("status", anyExitCode, cause, moved, "raftkv group cancel"); strings.Contains(text, "HEALTHY") {
				t.Error(text)
			}
			home.run("group cancel --wait 20s", 0, "Canceled", moved)
			if tt.dies {
				g2.Start().WaitReady(proc.Timeout)
			}
			if groups := s.WaitBalanced(); len(groups) != 2 || groups[0].Slots%8192 == 0 {
				t.Errorf("got %+v, want the finished moves to stay", groups)
			}
			for _, key := range keys {
				if got, err := client.Get(ctx, key).Result(); got != value {
					t.Errorf("GET %s: got %d bytes, %v", key, len(got), err)
				}
			}
		})
	}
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
