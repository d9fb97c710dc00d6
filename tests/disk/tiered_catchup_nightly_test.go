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

// Every path runs on a nearly full volume, undisturbed and with a crash. A node loads a state in one of three ways, and
// the first path of each crashes at every stage.
func TestEveryCatchUpFitsThreeTimesTheData(t *testing.T) {
	t.Parallel()
	everyStage := []transferStage{0, receiving, stored, loading}
	for i, tt := range []struct {
		name   string
		path   func(*catchUp)
		killAt []transferStage
	}{
		{"restarted", missSnapshot, everyStage},
		{"paused", pauseAndMissSnapshot, []transferStage{0}}, // after a crash it is a restarted node
		{"joining", join, []transferStage{0, loading}},
		{"healthy", rebuildHealthy, everyStage},
		{"diverged", rebuildDiverged, []transferStage{0, receiving}},
		{"diverged and behind", divergeAndMissSnapshot, []transferStage{0, stored}},
		{"damaged", damageColdFile, everyStage},
		{"damaged and behind", damageAndMissSnapshot, []transferStage{0, stored}},
	} {
		for _, stage := range tt.killAt {
			tc := catchUpCase{path: tt.path, percent: 99, garbage: true, killAt: stage, encrypted: stage == loading || stage == 0 && i%2 == 1}
			t.Run(fmt.Sprintf("%s/encrypted=%v,kill=%d", tt.name, tc.encrypted, stage), tc.run)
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
