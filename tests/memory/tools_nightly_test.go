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

// The data passes through every tool.
func TestToolsOnDataLargerThanMemory(t *testing.T) {
	t.Parallel()
	r, archive, file := newToolRun(t), t.TempDir(), filepath.Join(t.TempDir(), "dump.rdb")
	source := proc.NewNode(t, "source", "--backup-to", archive, "--data-tiering", "yes", "--data-tiering-memory", "64mb")
	r.data.load = newLoad(t, source.Start().WaitReady(proc.Timeout))
	r.data.write(0)
	r.run("keys in", "backup", file, "--node", source.RESP)
	r.importLive(source)
	source.Term()
	r.discard(source)

	r.run("Verified", "verify", archive, "--max-age", "24h")
	r.restoreAndRollBack(archive)
	r.restoreFile(file)
	r.importFile(file)
	r.loadRedisFile(file)
}

func (r *toolRun) restoreAndRollBack(archive string) {
	n := r.node("from-archive")
	defer r.discard(n)
	r.run("--data-tiering yes", "restore", archive, "--node-id", n.ID, "--data-dir", n.Dir)
	r.rollBack(n.Start("--data-tiering", "yes").WaitReady(longTimeout))
	r.verify(n.Start("--data-tiering", "yes").WaitReady(longTimeout))
	r.run("keys in", "backup", os.DevNull, "--node", n.RESP)
}

func (r *toolRun) restoreFile(file string) {
	n := r.node("from-file")
	defer r.discard(n)
	r.run("Nothing was changed", "restore", file, "--node-id", n.ID, "--data-dir", n.Dir, "--dry-run")
	r.run("--data-tiering yes", "restore", file, "--node-id", n.ID, "--data-dir", n.Dir)
	wantAdvice(r.t, n, "start the node with --data-tiering yes")
	r.verify(n.Start("--data-tiering", "yes").WaitReady(longTimeout))
}

func (r *toolRun) importFile(file string) {
	n := r.node("target", "--data-tiering", "yes").Start().WaitReady(proc.Timeout)
	defer r.discard(n)
	r.run("Loaded", "import", file, "--node", n.RESP)
	r.verify(n)
}

func (r *toolRun) loadRedisFile(file string) {
	n := r.node("dropin", "--dir", filepath.Dir(file), "--dbfilename", filepath.Base(file), "--redis-files", "yes")
	defer r.discard(n)
	if n.Env == nil { // the kernel enforces the limit
		wantAdvice(r.t, n, "start with --data-tiering yes")
	}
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

func (r *toolRun) importLive(source *proc.Node) {
	t, n := r.t, r.node("live-target", "--data-tiering", "yes").Start().WaitReady(proc.Timeout)
	defer r.discard(n)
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
