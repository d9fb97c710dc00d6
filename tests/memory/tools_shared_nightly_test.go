//go:build nightly

package memory

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// besideNode starts a node that holds the given data and has archived it. The tools run in that node's cgroup.
func besideNode(t *testing.T, limit int64, keys, size int) (r *toolRun, archive string) {
	archive = t.TempDir()
	r = &toolRun{t: t, limit: limit, data: coldData{t: t, keys: keys, size: size}}
	r.tool = r.node("node1").Start().WaitReady(proc.Timeout)
	r.data.load = newLoad(t, r.tool)
	r.data.write(0)
	r.tool.Kill() // the entries that it replays must not pile up for the archive
	r.tool.Start("--backup-to", archive).WaitReady(longTimeout)
	proc.Eventually(t, proc.Timeout, "the archive has a base", func() error {
		return exec.CommandContext(t.Context(), proc.Build(t), "restore", archive, "--dry-run").Run()
	})
	return r, archive
}

func TestToolsSpillBesideNode(t *testing.T) {
	t.Parallel()
	r, archive := besideNode(t, 256*mib, 92_000, 1000)
	r.run("Verified.", "verify", archive)
	r.run("keys", "restore", archive, "--node", r.tool.RESP, "--prefix", "key:", "--replace")
	r.verify(r.tool)
}

// Short values cannot spill, so the tool needs about as much memory as the node.
func TestToolsRefuseBesideNode(t *testing.T) {
	t.Parallel()
	r, archive := besideNode(t, 128*mib, 400_000, 100)
	cmd := exec.CommandContext(t.Context(), cmp.Or(r.tool.Binary, proc.Build(t)), "verify", archive)
	cmd.Env = append(proc.Environ(), r.tool.Env...)
	out, err := cmd.CombinedOutput()
	if t.Logf("raftkv verify: %v, %s", err, out); err != nil && !strings.Contains(string(out), "this command needs") {
		t.Error("want success, or the memory that it needs")
	}
	r.run("keys in", "backup", os.DevNull, "--node", r.tool.RESP)
	if got := fmt.Sprint(r.tool.MustDo("DBSIZE")); got != fmt.Sprint(r.data.keys) {
		t.Errorf("the node has %s keys, want %d", got, r.data.keys)
	}
}
