//go:build integration && nightly

package memory

import (
	"cmp"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// discard stops a node and frees its disk space.
func (r *toolRun) discard(n *proc.Node) {
	n.Kill()
	proc.Must(r.t, os.RemoveAll(n.Dir))
}

func TestVerifyAndImportDataLargerThanMemory(t *testing.T) {
	r, backups, file := newToolRun(t), t.TempDir(), filepath.Join(t.TempDir(), "backup.rdb")
	source := r.fill("--backup-to", backups)
	r.run("keys in", "backup", file, "--node", source.RESP)
	source.Term()
	r.discard(source)
	r.run("Verified", "verify", backups, "--max-age", "24h")
	proc.Must(t, os.RemoveAll(backups))

	n := r.node("target", "--data-tiering", "yes")
	r.run("Nothing was changed", "restore", file, "--node-id", n.ID, "--data-dir", n.Dir, "--dry-run")
	r.run("Loaded", "import", file, "--node", n.Start().WaitReady(proc.Timeout).RESP)
	r.verify(n)
}

func TestRedisFileLargerThanMemory(t *testing.T) {
	r, dir := newToolRun(t), t.TempDir()
	source := r.fill()
	r.run("keys in", "backup", filepath.Join(dir, "dump.rdb"), "--node", source.RESP)
	r.discard(source)

	n := r.node("dropin", "--dir", dir, "--dbfilename", "dump.rdb", "--redis-files", "yes")
	if n.Env == nil { // the kernel enforces the limit
		wantAdvice(t, n, "start with --data-tiering yes")
	}
	r.verify(n.Start("--data-tiering", "yes").WaitReady(longTimeout))
}

func TestNodeThatCannotHoldItsDataNamesTheFlag(t *testing.T) {
	r, file := newToolRun(t), filepath.Join(t.TempDir(), "backup.rdb")
	source := r.fill()
	r.run("keys in", "backup", file, "--node", source.RESP)
	r.discard(source)
	n := r.node("restored")
	r.run("--data-tiering yes", "restore", file, "--node-id", n.ID, "--data-dir", n.Dir)
	wantAdvice(t, n, "start the node with --data-tiering yes")
	r.verify(n.Start("--data-tiering", "yes").WaitReady(longTimeout))
}

// wantAdvice starts a node without tiering, waits for a line in its log, and stops it.
func wantAdvice(t *testing.T, n *proc.Node, text string) {
	t.Helper()
	n.Start("--data-tiering", "no").ExpectExit()
	proc.Eventually(t, longTimeout, "the node gives advice", func() error {
		if log := n.LogTail(20); !strings.Contains(log, text) {
			return errors.New(log)
		}
		return nil
	})
	n.Kill()
}

func TestLiveImportOfDataLargerThanMemory(t *testing.T) {
	r := newToolRun(t)
	source, n := r.fill(), r.node("target", "--data-tiering", "yes").Start().WaitReady(proc.Timeout)
	live := exec.CommandContext(t.Context(), cmp.Or(r.tool.Binary, proc.Build(t)), "import", "redis://"+source.RESP, "--node", n.RESP)
	live.Env = append(proc.Environ(), r.tool.Env...)
	importer := proc.Process{Name: "import", LogPath: filepath.Join(t.TempDir(), "log")}
	proc.Must(t, importer.Launch(live))
	defer importer.KillProcess()
	proc.Must(t, importer.Await(longTimeout, func() error {
		if log := importer.LogTail(20); !strings.Contains(log, "Copied") {
			return errors.New(log)
		}
		return nil
	}))
	r.verify(n)
}
