//go:build integration

package memory

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/cgroup"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/executable"
	"github.com/raftkv/raftkv/tests/support/tmpdir"
)

const mib = 1 << 20

func TestMain(m *testing.M) {
	if warning := cgroup.FallbackWarning(); warning != "" {
		fmt.Println(warning)
	}
	tmpdir.UseDisk() // files in memory would count against a node's limit
	os.Exit(proc.Main(m))
}

const (
	sizeEnv  = "RAFTKV_TEST_DATA_MB"  // the data per node in TestSeventyPercent, in MiB
	limitEnv = "RAFTKV_TEST_LIMIT_MB" // the memory limit in TestShapes, in MiB
)

// limitedNode returns an unstarted node that runs in a new cgroup with the given memory limit and
// no swap. Where that is impossible, the node gets GOMEMLIMIT instead, unless a size is set.
// Its peak resident size is then checked when the test ends.
func limitedNode(t *testing.T, id string, limit int64, flags ...string) *proc.Node {
	t.Helper()
	group, err := newCgroup(t, limit)
	n := proc.NewNode(t, id, flags...) // its cleanup must run before the cgroup's
	if err != nil {
		if os.Getenv(sizeEnv)+os.Getenv(limitEnv) != "" {
			t.Fatalf("this run needs permission to create a memory cgroup: %v", err)
		}
		t.Logf("%s falls back to GOMEMLIMIT, which the kernel does not enforce: %v", id, err)
		n.Env = append(n.Env, fmt.Sprint("GOMEMLIMIT=", limit))
		t.Cleanup(func() {
			if peak, err := n.PeakMemory(); err == nil && peak > cgroup.MaxResident(limit) {
				t.Errorf("%s had a peak RSS of %d MiB with a GOMEMLIMIT of %d MiB", id, peak/mib, limit/mib)
			}
		})
		return n
	}
	n.Binary = filepath.Join(t.TempDir(), "raftkv")
	script := fmt.Sprintf("#!/bin/sh\necho $$ > '%s/cgroup.procs' && exec '%s' \"$@\"\n", group, proc.Build(t))
	proc.Must(t, executable.Write(n.Binary, script))
	return n
}

// newCgroup creates a child of this process's cgroup for the duration of the test.
func newCgroup(t *testing.T, limit int64) (dir string, err error) {
	group, err := cgroup.New(limit)
	if err != nil {
		return "", err
	}
	t.Cleanup(func() { proc.Eventually(t, proc.Timeout, "the cgroup is removed", group.Remove) })
	return group.Dir, nil
}

// takePeak returns a node's peak resident size since the previous call.
func takePeak(t *testing.T, n *proc.Node) (bytes int64) {
	t.Helper()
	if !n.Running() {
		t.Fatalf("%s has exited: %v", n.ID, n.Wait(proc.Timeout))
	}
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	proc.Must(t, err)
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	_, err = fmt.Sscan(rest, &bytes)
	proc.Must(t, err)
	proc.Must(t, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.PID()), []byte("5"), 0))
	return bytes << 10
}

// memoryField returns a number from a node's INFO memory.
func memoryField(t *testing.T, n *proc.Node, name string) int64 {
	t.Helper()
	return infoField(t, n, "memory", name)
}

func infoField(t *testing.T, n *proc.Node, section, name string) (value int64) {
	t.Helper()
	_, rest, _ := strings.Cut(n.MustDo("INFO", section).(string), "\n"+name+":")
	if _, err := fmt.Sscan(rest, &value); err != nil {
		t.Fatalf("INFO has no %s: %v", name, err)
	}
	return value
}

// statusText returns the output of raftkv status, on one line.
func statusText(t *testing.T, n *proc.Node) string {
	cmd := exec.CommandContext(t.Context(), proc.Build(t), "status", "--node", n.RESP)
	cmd.Env = proc.Environ()
	out, _ := cmd.CombinedOutput() // the exit status is the verdict
	return strings.Join(strings.Fields(string(out)), " ")
}
