//go:build nightly

package memory

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// toolRun runs tools and nodes under memory limits, on data that exceeds them.
type toolRun struct {
	t     *testing.T
	limit int64
	tool  *proc.Node // only supplies the binary and the environment
	data  coldData
}

func newToolRun(t *testing.T) *toolRun {
	r := &toolRun{t: t, limit: int64(proc.EnvInt(t, limitEnv, 192)) * mib}
	r.tool = limitedNode(t, "tool", r.limit)
	r.data = coldData{t: t, keys: proc.EnvInt(t, sizeEnv, 384) * mib / 4096, size: 4096}
	return r
}

// run runs a subcommand, and checks that it succeeds with the given text.
func (r *toolRun) run(text string, args ...string) {
	r.t.Helper()
	cmd, start := exec.CommandContext(r.t.Context(), cmp.Or(r.tool.Binary, proc.Build(r.t)), args...), time.Now()
	cmd.Env = append(proc.Environ(), r.tool.Env...)
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), text) {
		r.t.Fatalf("raftkv %q: %v, %s; want %q", args, err, out, text)
	}
	r.t.Logf("raftkv %s took %s", args[0], time.Since(start).Round(time.Millisecond))
}

func (r *toolRun) node(id string, flags ...string) *proc.Node {
	return limitedNode(r.t, id, r.limit, flags...)
}

// verify checks every value on a running node.
func (r *toolRun) verify(n *proc.Node) {
	r.t.Helper()
	r.data.client = newLoad(r.t, n).client
	r.data.verify(0)
}

// rollBack deletes all keys, kills the node, and undoes the deletion with raftkv recover.
func (r *toolRun) rollBack(n *proc.Node) {
	t := r.t
	status, err := n.Status()
	proc.Must(t, err)
	n.MustDo("FLUSHALL")
	n.Kill()

	before := listing(t, n.Dir)
	if r.run("sound", "check", "--data-dir", n.Dir); listing(t, n.Dir) != before {
		t.Error("raftkv check has changed the directory")
	}
	r.run("now the only voter", "recover", "--data-dir", n.Dir, "--until", fmt.Sprint(status.AppliedIndex), "--yes")
}

// listing returns the names, sizes and modification times of a directory and all it contains.
func listing(t *testing.T, dir string) (text string) {
	proc.Must(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if info, _ := os.Lstat(path); err == nil {
			text += fmt.Sprintln(path, info.Size(), info.ModTime())
		}
		return err
	}))
	return text
}
