//go:build integration && nightly

package imports

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// A follower cannot forward a step this large, and without RAFT.STATUS the importer cannot find the
// leader.
func TestLargeValueWaitsForTheLeader(t *testing.T) {
	t.Parallel()
	source, c := realredis.Former.Listen(t, diskless...), proc.StartCluster(t, 3)
	do(t, client(t, source.Addr, 0), "SETRANGE large 34000000 end")
	to := c.Follower()
	follower := client(t, to.RESP, 0)
	do(t, follower, "ACL SETUSER default -raft.status")
	proc.Eventually(t, timeout, "the follower has the rule", func() error {
		if _, err := try(follower, "RAFT.STATUS"); err == nil {
			return errors.New("it answers")
		}
		return nil
	})
	run := start(t, to, "--cut-over", "redis://"+source.Addr).awaitOutput("the leader's own address")
	do(t, follower, "ACL SETUSER default +raft.status")
	run.wantExit(0)
	wantSameKeys(t, c.Leader(), source.Addr)
}

// The disk fills up during replication. The next attempt resumes after the last stored step.
func TestImportResumesAfterFullDisk(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t, append(diskless, "--repl-backlog-size", "256mb")...), proc.NewNode(t, "n1", "--disk-reserve", "8mb")
	proc.SmallDisk(t, n, "size=200m")
	n.Start().WaitReady(timeout)
	old, url, filler := client(t, source.Addr, 0), "redis://"+source.Addr, filepath.Join(n.Dir, "filler")
	fill(t, old, "k:")
	w := startWriters(t, source.Addr)
	run := start(t, n, url).awaitOutput("Following")
	if err := os.WriteFile(filler, make([]byte, 200<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	run.wantExit(1, "No space is left", "Rerun this command")
	proc.Must(t, os.Remove(filler))
	proc.Eventually(t, timeout, "the node stores again", func() error { return n.Client().Do(ctx, "RAFT.IMPORT", "CLOSE", "none").Err() })
	start(t, n, "--cut-over", url).wantExit(0, "Resuming from")
	w.stop()
	wantSameKeys(t, n, source.Addr)
}
