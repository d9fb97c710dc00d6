//go:build integration

package restores

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestEmptiedBase(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	n := start(t, "--backup-to", dir)
	for range 2 {
		n.MustDo("INCR", "n")
		awaitArchived(t, n)
	}
	n.Term()
	bases, _ := filepath.Glob(filepath.Join(dir, "archive", "*.base-*"))
	proc.Must(t, os.Truncate(bases[0], 0))
	if out := wantTool(t, "0:.*damaged.*not restorable", "restore", dir, "--list"); strings.Contains(out, "restorable from") {
		t.Error(out)
	}
	wantTool(t, "0:.*unverified from", "restore", dir, "--list", "--quick")
	wantTool(t, "1:.*no base snapshot can be loaded", "backup", "verify", dir)

	awaitReply(t, n.Start().WaitReady(proc.Timeout), "archive-gap.*cannot restore the time from", "RAFT.DOCTOR")
	wantTool(t, "0:.*has 1 key", "restore", dir, "--dry-run")
	wantTool(t, "1:.*gap from.*restorable from.*has 1 key", "verify", dir)
}

func TestGroupWithoutArchive(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := proc.ShardedOf(t, proc.StartCluster(t, 1, "--backup-to", dir))
	home, g2 := s.Home.Leader(), s.StartGroup("g2", 1).Nodes[0]
	proc.Fill(t, s.Client(), "key", 100)
	awaitArchived(t, home)
	s.Admin("RAFT.GROUP", "ADD", "g2", g2.Raft, "FORCE")
	s.WaitBalanced()
	awaitReply(t, home, "^degraded.*lacks the latest changes of group g2", "RAFT.DOCTOR")
	awaitReply(t, g2, "^degraded.*lacks the latest changes of group g2", "RAFT.DOCTOR")
	awaitReply(t, home, "archive_restorable:0", "INFO persistence")
	wantTool(t, "0:.*intact from.*group g2.*no usable archive", "restore", dir, "--list")
	wantTool(t, "1:", "verify", dir)

	time.Sleep(1500 * time.Millisecond) // a gap of up to a second could be clock skew
	proc.Fill(t, s.Client(), "key", 100)
	g2.Term()
	awaitArchived(t, g2.Start("--backup-to", dir).WaitReady(proc.Timeout))
	wantTool(t, "0:.*has 100 keys", "restore", dir, "--dry-run", "--until", proc.Moment())
	wantTool(t, "0:.*with all groups: gap.*with all groups: restorable", "restore", dir, "--list")
	awaitReply(t, home, "^healthy.*archive-gap", "RAFT.DOCTOR")
	wantTool(t, "1:.*gap in another group", "verify", dir)
}

func TestHomeStopsArchiving(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := proc.StartSharded(t, 2, 1, "--backup-to", dir)
	home := s.Home.Leader()
	awaitArchived(t, home)
	home.Term()
	home.Start("--backup-archive=no").WaitReady(proc.Timeout)
	until := proc.Moment()
	proc.Fill(t, s.Client(), "key", 20)
	awaitReply(t, s.Groups["g2"].Leader(), "^degraded.*lacks the latest changes of group home", "RAFT.DOCTOR")
	awaitReply(t, home, "^degraded.*lacks the latest changes of group home", "RAFT.DOCTOR")
	wantTool(t, "1:.*of group home, and later changes may be missing", "restore", dir, "--dry-run", "--until", until)
}

func TestTimeAfterTheArchive(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "backups")
	n := start(t, "--backup-to", dir)
	n.MustDo("SET", "a", "1")
	awaitArchived(t, n)
	n.MustDo("SET", "b", "1")
	if out := wantTool(t, "0:.*has 2 keys", "restore", dir, "--dry-run", "--until", proc.Moment()); strings.Contains(out, "Warning") {
		t.Errorf("a running cluster: %s", out)
	}
	proc.Must(t, os.Rename(dir, dir+".old"))
	n.MustDo("SET", "c", "1")
	n.Term()
	until := proc.Moment()
	wantTool(t, "1:.*later changes may be missing", "restore", dir+".old", "--dry-run", "--until", until)
	wantTool(t, "0:.*Warning.*has 2 keys", "restore", dir+".old", "--dry-run", "--until", until, "--accept", "archive-end")
	wantTool(t, "1:.*not updated since", "verify", dir+".old", "--max-age", "1s")
	wantTool(t, "0:.*Verified", "verify", dir+".old", "--max-age", "0")
	heads, _ := filepath.Glob(dir + ".old/archive/*.head")
	proc.Must(t, os.Truncate(heads[0], 0))
	wantTool(t, "1:.*head file is missing or damaged", "verify", dir+".old")
}

func TestArchiveAcrossRecovery(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := proc.StartCluster(t, 2, "--backup-to", dir, "--leader-wait=30s")
	n, lost := c.Leader(), c.Follower()
	n.MustDo("SET", "a", "1")
	awaitArchived(t, n)
	before := proc.Moment()
	n.MustDo("SET", "b", "1")
	awaitArchived(t, n)
	n.Kill()
	lost.Kill()
	wantTool(t, "0:", "recover", "--data-dir", n.Dir, "--yes")
	n.Start().WaitReady(proc.Timeout).MustDo("SET", "c", "1")
	awaitArchived(t, n)
	wantTool(t, "0:.*has 3 keys", "restore", dir, "--dry-run")
	wantTool(t, "0:.*has 1 key", "restore", dir, "--dry-run", "--until", before)
	proc.Must(t, match(wantTool(t, "0:.*replaced by", "restore", dir, "--list"), "\n  current\n"))
}

// A recovered copy that archives beside the original is not taken for its successor.
func TestArchiveOfRehearsal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := proc.StartCluster(t, 1, "--backup-to", dir)
	n := c.Leader()
	rehearsal := proc.NewNode(t, "copy", "--learner", "--join", n.Raft).Start()
	n.MustDo("SET", "a", "1")
	c.WaitCaughtUp(rehearsal)
	awaitArchived(t, n)
	original, err := n.Status()
	proc.Must(t, err)
	rehearsal.Term()
	n.Term()
	wantTool(t, "0:", "recover", "--data-dir", rehearsal.Dir, "--yes")
	rehearsal.Start("--backup-to", dir).WaitReady(proc.Timeout).MustDo("SET", "b", "1")
	awaitArchived(t, rehearsal)
	n.Start().WaitReady(proc.Timeout).MustDo("MSET", "c", "1", "d", "1")
	awaitArchived(t, n)
	n.Kill()
	rehearsal.MustDo("SET", "b", "2")
	awaitArchived(t, rehearsal)
	wantTool(t, "1:.*choose one with --cluster", "restore", dir, "--dry-run")
	wantTool(t, "0:.*has 3 keys", "restore", dir, "--dry-run", "--cluster", original.ClusterID)
}

func TestRecordOfChanges(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := proc.StartCluster(t, 3, "--backup-to", dir, "--hide-user-data-from-log", "no")
	n, other := c.Leader(), c.Follower()
	file := backUp(t, n)
	awaitArchived(t, n)
	n.MustDo("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() end)")
	wantReply(t, n, "OK", "SET order:1 a", "SET order:2 b", "DEL mistake", "FUNCTION FLUSH")
	wantReply(t, other, "OK", "CONFIG SET maxmemory 1gb")
	wantTool(t, "0:", "restore", file, "--node", n.RESP, "--prefix", "order:", "--flush")
	awaitArchived(t, n)
	list := wantTool(t, `0:.*FUNCTION FLUSH\n[^\n]*prefix "order:"[^\n]*\n\n`, "restore", dir, "--list")
	index := regexp.MustCompile(`\n(\d+) .*prefix`).FindStringSubmatch(list)[1]
	wantTool(t, "0:.*has 2 keys", "restore", dir, "--until", index, "--dry-run")
	wantTool(t, `0:.*DEL "mistake"`, "log", "--archive", dir)
	for _, member := range c.Nodes {
		for _, text := range []string{"FUNCTION FLUSH", "maxmemory set to 1073741824", "order:"} {
			await(t, text+`[^\n]* user=default address=127`, func() string { return member.LogTail(1000) })
		}
	}
	n.Kill()
	awaitReply(t, other, `"FUNCTION FLUSH","user":"default"`, "RAFT.INSPECT EVENTS")
}

func TestGroupStopsArchiving(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 2, 1, "--backup-to", t.TempDir())
	home, g2 := s.Home.Leader(), s.Groups["g2"].Leader()
	awaitArchived(t, g2)
	awaitArchived(t, home)
	g2.Term()
	g2.Start("--backup-archive=no").WaitReady(proc.Timeout)
	for _, n := range []*proc.Node{home, g2} {
		proc.Eventually(t, proc.Timeout, "a finding before the group's head is overdue", func() error {
			return match(do(n, "RAFT.DOCTOR"), "^degraded.*lacks the latest changes of group g2")
		})
	}
}
