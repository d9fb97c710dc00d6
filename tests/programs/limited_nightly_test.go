//go:build integration && nightly

package programs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/cgroup"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tmpdir"
)

// A limitedNode is a node under a memory limit that the kernel enforces.
type limitedNode struct {
	*proc.Node
	cgroup *cgroup.Group
}

// newLimitedNode returns an unstarted node with a cgroup of its own.
func newLimitedNode(t *testing.T, id string, limit int64, flags ...string) *limitedNode {
	t.Helper()
	group, err := cgroup.New(limit)
	if err != nil {
		t.Fatalf("this test needs permission to create a memory cgroup: %v", err)
	}
	t.Cleanup(func() { proc.Eventually(t, proc.Timeout, "the cgroup is removed", group.Remove) })
	disk := tmpdir.OnDisk(t)           // files in memory would count against the limit
	n := proc.NewNode(t, id, flags...) // its cleanup must run before the cgroup's
	n.Dir = filepath.Join(disk, "data")
	n.Spawn = func(cmd *exec.Cmd) error {
		cmd.Args = append(group.Wrapper(), cmd.Args...)
		cmd.Path = cmd.Args[0]
		return cmd.Start()
	}
	return &limitedNode{Node: n, cgroup: group}
}

// check returns an error if the node is not running, or if the kernel has ever killed it.
func (n *limitedNode) check() error {
	kills, err := n.cgroup.OOMKills()
	if err != nil {
		return err
	}
	if kills > 0 {
		return fmt.Errorf("the kernel killed %s for lack of memory", n.ID)
	}
	return n.Exited()
}

// takePeak returns the node's PeakMemory since the previous call.
func (n *limitedNode) takePeak(t *testing.T) int64 {
	t.Helper()
	peak, err := n.PeakMemory()
	proc.Must(t, err)
	proc.Must(t, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", n.PID()), []byte("5"), 0))
	return peak
}

// memoryField returns a number from a node's INFO memory.
func memoryField(t *testing.T, n *proc.Node, name string) (value int64) {
	t.Helper()
	_, rest, _ := strings.Cut(n.MustDo("INFO", "memory").(string), "\n"+name+":")
	if _, err := fmt.Sscan(rest, &value); err != nil {
		t.Fatalf("INFO has no %s: %v", name, err)
	}
	return value
}
