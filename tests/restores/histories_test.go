//go:build integration

package restores

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const longLeaderWait = "--leader-wait=30s"

func addLearner(t *testing.T, c *proc.Cluster, flags ...string) *proc.Node {
	t.Helper()
	n := proc.NewNode(t, "west", append(flags, longLeaderWait, "--learner", "--join", c.Nodes[0].Raft)...).Start()
	c.WaitCaughtUp(n)
	return n
}

func clusterID(t *testing.T, n *proc.Node) (id string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "the status of "+n.ID, func() error {
		s, err := n.Status()
		if err == nil {
			id = s.ClusterID
		}
		return err
	})
	return id
}

// coveredMoment is like moment, and waits until the archives of the nodes reach past it.
func coveredMoment(t *testing.T, nodes ...*proc.Node) string {
	t.Helper()
	at := proc.Moment()
	for _, n := range nodes {
		await(t, "(?m)^0$", func() string { return do(n, "DEL {a}unused") + "\n" + do(n, "DEL {b}unused") }) // one for each group
		awaitArchived(t, n)
	}
	return at
}

func TestRestoreUsesTheHistoryOfThatTime(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := proc.StartCluster(t, 1, "--backup-to", dir, longLeaderWait)
	east := c.Nodes[0]
	wantReply(t, east, "OK", "SET kept yes", "ACL SETUSER former on >pw")
	awaitArchived(t, east)
	west, oldID := addLearner(t, c, "--backup-to", dir), clusterID(t, east)
	west.Term()
	wantReply(t, east, "OK", "SET order paid")
	paid := coveredMoment(t, east)
	east.Kill()
	clusterID(t, west.Start())
	wantTool(t, "0:", "promote", west.RESP, "--isolated")
	wantReply(t, west, "OK", "ACL DELUSER former", "MSET a 1 b 1 c 1")
	awaitArchived(t, west)
	newID, promoted := clusterID(t, west), coveredMoment(t, west)

	for _, flags := range [][]string{nil, {"--cluster", newID}} {
		wantTool(t, "0:.*Using history "+oldID+".*has 2 keys", append([]string{"restore", dir, "--dry-run", "--until", paid}, flags...)...)
	}
	wantTool(t, "1:.*old passwords", "restore", dir, "--until", paid, "--node-id", "new", "--data-dir", t.TempDir())
	wantTool(t, "0:.*Using history "+newID+" .from the promotion.*has 4 keys", "restore", dir, "--dry-run", "--until", promoted)

	// The old voter returns, and acknowledges a write before the new cluster reaches it.
	west.Signal(syscall.SIGSTOP)
	awaitReply(t, east.Start(), "OK", "SET stray yes")
	split := coveredMoment(t, east)
	east.Kill()
	west.Signal(syscall.SIGCONT)
	coveredMoment(t, west)
	wantTool(t, "1:.*several histories were live.*choose one with --cluster", "restore", dir, "--dry-run", "--until", split)
	wantTool(t, "0:.*has 3 keys", "restore", dir, "--dry-run", "--until", split, "--cluster", oldID)
	wantTool(t, "0:.*has 4 keys", "restore", dir, "--dry-run", "--until", promoted)
	wantTool(t, "0:Cluster "+oldID+"\n  replaced by "+newID+" in a promotion.*still live after.*began with a promotion.*\n  current\n", "restore", dir, "--list")

	// A restored cluster continues the line.
	west.Kill()
	next := proc.NewNode(t, "next", "--backup-to", dir, longLeaderWait)
	wantTool(t, "0:", "restore", dir, "--until", promoted, "--node-id", next.ID, "--data-dir", next.Dir)
	wantReply(t, next.Start().WaitReady(proc.Timeout), "OK", "SET d 1")
	awaitArchived(t, next)
	wantTool(t, "0:.*from the restore.*has 5 keys", "restore", dir, "--dry-run")
	wantTool(t, "0:.*has 2 keys", "restore", dir, "--dry-run", "--until", paid)

	// Without a head that has the branches, as in an older release's archive, they come from a base.
	head := filepath.Join(dir, "archive", newID+".head")
	proc.Must(t, os.Rename(head, head+".away"))
	wantTool(t, "0:.*Using history "+oldID+".*has 2 keys", "restore", dir, "--dry-run", "--until", paid, "--cluster", newID)
	proc.Must(t, os.Rename(head+".away", head))

	// Verification covers the history that was replaced.
	verify := []string{"verify", dir, "--cluster", newID, "--max-age", "0"}
	wantTool(t, "0:.*"+oldID+".*Verified", verify...)
	bases, _ := filepath.Glob(filepath.Join(dir, "archive", oldID+".base-*"))
	proc.Must(t, os.Truncate(bases[0], 0))
	wantTool(t, "1:.*damaged", verify...)
}

// Only the learner of g2 misses a write, so its new history has another last entry than that of the home group.
func TestRestoreDoesNotMixHistories(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := proc.StartSharded(t, 2, 1, "--backup-to", dir, longLeaderWait)
	home, g2 := s.Home.Nodes[0], s.Groups["g2"].Nodes[0]
	west := []*proc.Node{addLearner(t, s.Home, "--backup-to", dir), addLearner(t, s.Groups["g2"], "--backup-to", dir, "--group", "g2")}
	west[1].Term()
	awaitReply(t, g2, "OK", "SET a lost")
	west[0].Term()
	awaitReply(t, home, "OK", "SET b lost")
	lost := coveredMoment(t, home, g2)
	home.Kill()
	g2.Kill()
	for _, n := range west {
		clusterID(t, n.Start())
	}
	wantTool(t, "0:", "promote", west[0].RESP, west[1].RESP, "--isolated")
	for _, n := range west {
		awaitArchived(t, n)
	}
	awaitReply(t, west[1], "OK", "SET foo new")
	promoted := coveredMoment(t, west...)
	wantTool(t, "0:.*has 2 keys", "restore", dir, "--dry-run", "--until", lost)
	out := wantTool(t, "0:.*Group g2 uses history "+clusterID(t, west[1])+".*has 1 key", "restore", dir, "--dry-run", "--until", promoted)

	// Just after its promotion, the home group still lists the old g2.
	branched, err := time.Parse(time.RFC3339, regexp.MustCompile(`promotion at (\S+)\)`).FindStringSubmatch(out)[1])
	proc.Must(t, err)
	wantTool(t, "0:.*had yet to take over.*the original", "restore", dir, "--dry-run", "--accept", "archive-end",
		"--until", branched.Add(time.Millisecond).Format(time.RFC3339Nano))
	wantTool(t, "0:.*Verified", "verify", dir)
}

func TestDryRunChecksTheNewNode(t *testing.T) {
	t.Parallel()
	n := start(t)
	wantReply(t, n, "OK", "SET k v")
	file := backUp(t, n)
	waiting := proc.NewNode(t, "new", "--join", proc.NewNode(t, "absent").Raft).Start()
	awaitReply(t, waiting, ".", "PING")
	await(t, "^true$", func() string {
		_, err := os.Stat(filepath.Join(waiting.Dir, "identity.json"))
		return map[bool]string{true: "true"}[err == nil]
	})
	dangling := filepath.Join(t.TempDir(), "link")
	proc.Must(t, os.Symlink(filepath.Join(t.TempDir(), "missing", "mount"), dangling))
	// The hashes fit only in the compact encoding, which the file's settings turn off.
	content, large := "REDIS0009", filepath.Join(t.TempDir(), "large.rdb")
	for _, setting := range []string{"hash-max-listpack-entries 0", "maxmemory 10000", "maxmemory-policy 4"} {
		content += fmt.Sprintf("\xfa\x0eraftkv-setting%c%s", len(setting), setting)
	}
	for i := range 100 {
		content += fmt.Sprintf("\x04\x02%02d\x01\x01f\x01v", i)
	}
	proc.Must(t, os.WriteFile(large, []byte(content+"\xff\x00\x00\x00\x00\x00\x00\x00\x00"), 0o600))
	for _, flag := range []string{"--dry-run", "--log-store=segments"} {
		wantTool(t, "1:.*a node is running", "restore", file, flag, "--node-id", "new", "--data-dir", waiting.Dir)
		wantTool(t, "1:.*not a directory", "restore", file, flag, "--node-id", "new", "--data-dir", filepath.Join(dangling, "data"))
		wantTool(t, "1:.*would evict keys", "restore", large, flag, "--node-id", "new", "--data-dir", t.TempDir())
	}
}
