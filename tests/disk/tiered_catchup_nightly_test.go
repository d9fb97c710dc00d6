//go:build integration && nightly

package disk

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Every path runs on a nearly full volume: undisturbed, with encryption, and with a crash at each stage.
func TestEveryCatchUpFitsThreeTimesTheData(t *testing.T) {
	t.Parallel()
	for name, path := range map[string]func(*catchUp){
		"restarted": missSnapshot, "paused": pauseAndMissSnapshot, "joining": join, "healthy": rebuildHealthy,
		"diverged": rebuildDiverged, "diverged and behind": divergeAndMissSnapshot,
		"damaged": damageColdFile, "damaged and behind": damageAndMissSnapshot,
	} {
		for _, tc := range []catchUpCase{{}, {encrypted: true}, {killAt: receiving}, {killAt: stored}, {killAt: loading, encrypted: true}} {
			tc.path, tc.percent, tc.garbage = path, 99, true
			t.Run(fmt.Sprintf("%s/encrypted=%v,kill=%d", name, tc.encrypted, tc.killAt), tc.run)
		}
	}
}

// The snapshot fits only after the node has compacted its cold files, which it does without applying an entry.
func TestCatchUpCompactsColdFilesFirst(t *testing.T) {
	t.Parallel()
	catchUpCase{path: missSnapshot, percent: 97, garbage: true, filler: 60}.run(t)
}

// A snapshot that the leader is sending keeps its cold files, so compaction cannot make space for a rebuild's copy.
func TestRebuildWhileTheLeaderSendsASnapshot(t *testing.T) {
	t.Parallel()
	catchUpCase{path: rebuildDuringTransfer, percent: 99, garbage: true}.run(t)
}

// rebuildDuringTransfer requests a rebuild while the third node is paused in the middle of receiving a snapshot.
func rebuildDuringTransfer(c *catchUp) {
	behind, leader := *c, c.Leader()
	for _, n := range c.Nodes {
		if n != c.node && n != leader {
			behind.node = n
		}
	}
	behind.node.Kill()
	behind.outrun()
	behind.node.Start()
	behind.awaitStage(receiving)
	behind.node.Signal(syscall.SIGSTOP)
	c.transfer(func() error {
		defer behind.node.Signal(syscall.SIGCONT)
		return c.rebuild()
	})
	c.WaitCaughtUp(behind.node)
}

// pauseAndMissSnapshot is like missSnapshot for a process that keeps its state.
func pauseAndMissSnapshot(c *catchUp) {
	c.node.Signal(syscall.SIGSTOP)
	c.outrun()
	c.transfer(nil)
}

func join(c *catchUp) {
	c.outrun()
	c.node = c.newNode(c.t, "node4")
	c.node.Flags = append(c.node.Flags, "--join", c.Leader().Raft)
	c.Add(c.node)
	c.transfer(nil)
	c.WaitVoters(len(c.Nodes))
}

func rebuildDiverged(c *catchUp) {
	c.node.Kill()
	c.markDiverged()
	c.transfer(c.rebuild)
}

// divergeAndMissSnapshot makes the node receive the state twice in a row.
func divergeAndMissSnapshot(c *catchUp) {
	c.node.Kill()
	c.markDiverged()
	c.outrun()
	c.transfer(c.rebuild)
}

func (c *catchUp) markDiverged() {
	proc.Must(c.t, os.WriteFile(filepath.Join(c.node.Dir, "diverged.json"), []byte(`{"index":1}`), 0o600))
}

// damageColdFile makes the node start without its keys, and rebuild itself.
func damageColdFile(c *catchUp) {
	c.node.Kill()
	c.truncateColdFile()
	c.transfer(nil)
}

func damageAndMissSnapshot(c *catchUp) {
	c.node.Kill()
	c.truncateColdFile()
	c.outrun()
	c.transfer(nil)
}

func (c *catchUp) truncateColdFile() {
	files, err := filepath.Glob(filepath.Join(c.node.Dir, "snapshots", "*.cold", "*"))
	proc.Must(c.t, err)
	proc.Must(c.t, os.Truncate(files[len(files)-1], 0))
}

// The node's old cold files, the leader's snapshot and the new cold files do not fit on the volume together.
func TestMissedSnapshotFitsThreeTimesTheData(t *testing.T) {
	t.Parallel()
	catchUpCase{path: missSnapshot, percent: 90, garbage: true}.run(t)
}
