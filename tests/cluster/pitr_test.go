//go:build integration

package cluster

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// awaitLogged waits for a line in n's log, and returns the pattern's last group.
func awaitLogged(t *testing.T, n *proc.Node, pattern string) (group string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, pattern, func() error {
		m := regexp.MustCompile(pattern).FindStringSubmatch(n.LogTail(1000))
		if m == nil {
			return fmt.Errorf("%s has not logged it", n.ID)
		}
		group = m[len(m)-1]
		return nil
	})
	return group
}

func awaitArchived(t *testing.T, n *proc.Node) {
	t.Helper()
	awaitPersistence(t, n, "archive_restorable:1")
	awaitPersistence(t, n, "archive_lag_ms:0")
}

// pacedWriters sets 5,000 new keys a second, each to its own name, and records the acknowledged keys.
type pacedWriters struct {
	mu    sync.Mutex
	acked []string
}

func (w *pacedWriters) start(t *testing.T, c *proc.Cluster) (stop func()) {
	const writers, pipeline, period = 10, 10, 20 * time.Millisecond
	running, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for i := range writers {
		client := c.Client()
		all.Go(func() {
			for n, tick := 0, time.Tick(period); running.Err() == nil; <-tick {
				cmds, err := client.Pipelined(running, func(p redis.Pipeliner) error {
					for range pipeline {
						n++
						key := fmt.Sprint("w", i, ":", n)
						p.Set(running, key, key, 0)
					}
					return nil
				})
				if err != nil {
					client.ReloadState(running)
				}
				w.mu.Lock()
				for _, cmd := range cmds {
					if cmd.(*redis.StatusCmd).Val() == "OK" {
						w.acked = append(w.acked, cmd.Args()[1].(string))
					}
				}
				w.mu.Unlock()
			}
		})
	}
	stop = func() { cancel(); all.Wait() }
	t.Cleanup(stop)
	return stop
}

// await waits for count more acknowledged writes, and returns all keys acknowledged so far.
func (w *pacedWriters) await(t *testing.T, count int) (keys []string) {
	t.Helper()
	current := func() []string {
		w.mu.Lock()
		defer w.mu.Unlock()
		return slices.Clip(w.acked)
	}
	want := len(current()) + count
	proc.Eventually(t, proc.Timeout+time.Duration(count)*time.Millisecond, "writes", func() error {
		if keys = current(); len(keys) < want {
			return fmt.Errorf("%d of %d were acknowledged", len(keys), want)
		}
		return nil
	})
	return keys
}

// RAFT.SNAPSHOT compacts the log before the archive has its newest entries.
func TestCrashAfterSnapshotLeavesNoGap(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := proc.NewNode(t, "n1", "--backup-to", dir).Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "archived", "v")
	awaitArchived(t, n)
	proc.Fill(t, n.Client(), "early", 10)
	moment := proc.Moment()
	n.MustDo("SET", "late", "v")
	n.MustDo("RAFT.SNAPSHOT")
	n.Kill()
	awaitArchived(t, n.Start().WaitReady(proc.Timeout))
	wantOutput(t, 0, "11 keys", "restore", dir, "--until", moment, "--dry-run")
}

func TestRestoreFromArchive(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := proc.NewNode(t, "n1", "--backup-to", dir).Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "lasting", "v", "EX", "100000")
	awaitArchived(t, n)
	deadline := n.MustDo("PEXPIRETIME", "lasting")
	n.MustDo("SET", "brief", "v", "PX", "200")
	n.MustDo("SET", "killed", "v")
	n.Kill()
	awaitArchived(t, n.Start().WaitReady(proc.Timeout))
	n.MustDo("SET", "stopped", "v")
	n.MustDo("RAFT.SNAPSHOT")
	n.Term()
	awaitArchived(t, n.Start().WaitReady(proc.Timeout))
	moment := proc.Moment()
	n.MustDo("EVAL", "return redis.call('flushdb')", "0")
	awaitLogged(t, n, `FLUSHDB of database 0 in a script" index=\d+ user=default`)
	awaitArchived(t, n)

	wantOutput(t, 0, "This state is after FLUSHDB", "restore", dir, "--dry-run")
	wantOutput(t, 0, "Loaded 3 keys", "restore", dir, "--until", moment, "--node", n.RESP)
	if got := n.MustDo("PEXPIRETIME", "lasting"); !proc.SameExpiry(got.(int64), deadline.(int64)) {
		t.Errorf("the key expires at %v, want %v", got, deadline)
	}
	n.Term()

	segments, _ := filepath.Glob(filepath.Join(dir, "archive", "*.log-*Z"))
	needed := segments[len(segments)-2] // the base may already cover the first segments
	content := readFile(t, needed)
	proc.Must(t, os.WriteFile(needed, content[:len(content)-1], 0o600))
	wantOutput(t, 1, filepath.Base(needed)+": the file is damaged", "restore", dir, "--dry-run")
	proc.Must(t, os.Remove(needed))
	wantOutput(t, 1, "the archive has a gap", "restore", dir, "--dry-run")
	wantOutput(t, 2, "is not a log index", "restore", dir, "--until", "", "--dry-run")

	other := proc.NewNode(t, "other", "--backup-to", dir).Start().WaitReady(proc.Timeout)
	other.MustDo("SET", "k", "v")
	awaitArchived(t, other)
	status, err := other.Status()
	proc.Must(t, err)
	wantOutput(t, 1, "choose one with --cluster", "restore", dir, "--dry-run")
	wantOutput(t, 0, "has 1 key", "restore", dir, "--dry-run", "--cluster", status.ClusterID[:8])
}

func TestChangesAreLoggedAndRemovedNodeRedirects(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	n, leaving := c.Follower(), c.Leader()
	const client = ` index=[1-9]\d* user=default address=127\.`
	n.MustDo("ACL", "SETUSER", "app", "on", ">hunter2")
	awaitLogged(t, n, `ACL change.*user app set to .*redacted.*`+client)
	_, err := n.Client().TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Do(ctx, "SWAPDB", "0", "1").Err() })
	proc.Must(t, err)
	awaitLogged(t, n, `SWAPDB 0 1"`+client)
	for _, other := range c.Nodes {
		if awaitLogged(t, other, `applied.*SWAPDB 0 1" index=\d+`); other != n && other != c.Leader() {
			leaving = other
		}
	}
	n.MustDo("RAFT.LEAVE", leaving.ID)
	awaitLogged(t, n, leaving.ID+` removed"`+client)
	if log := n.LogTail(1000); strings.Contains(log, "hunter2") || regexp.MustCompile(`[0-9a-f]{64}`).MatchString(log) {
		t.Errorf("the log has a secret:\n%s", log)
	}
	checkClientsOfRemovedNode(t, c.Leader(), leaving)
}
