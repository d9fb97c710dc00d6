package cluster

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tmpdir"
)

// limits selects how a test body that is shared with timing_test.go treats wall time.
type limits bool

const (
	relaxed limits = false // asserts events only, and runs in parallel with other tests
	strict  limits = true  // also enforces time limits, with the default election timeout
)

// within returns how long to wait for an event that the product promises within d. With a d of 0,
// strict polling accepts only the first attempt.
func (l limits) within(d time.Duration) time.Duration {
	if l == strict {
		return d
	}
	return proc.Timeout
}

// flags returns the flags that set the election timeout, followed by more.
func (l limits) flags(more ...string) []string {
	if l == strict {
		return slices.Concat(proc.ShortTimeouts, more)
	}
	return more
}

// retry runs an idempotent command until it succeeds. It is for nodes whose --leader-wait is so
// short that a busy machine can exceed it.
func retry(t *testing.T, n *proc.Node, args ...any) (reply any) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, fmt.Sprintf("%s: %v", n.ID, args), func() (err error) {
		reply, err = n.Do(args...)
		return err
	})
	return reply
}

// words splits a line into arguments. Within an argument, ␣ stands for a space and ⏎ for a
// newline.
func words(line string) (args []any) {
	for _, w := range strings.Fields(line) {
		args = append(args, strings.NewReplacer("␣", " ", "⏎", "\n").Replace(w))
	}
	return args
}

// startOnDisk is like proc.StartCluster for three nodes whose syncs take time, or that write much.
func startOnDisk(t *testing.T, flags ...string) *proc.Cluster {
	t.Helper()
	return proc.StartClusterOf(t, nodesOnDisk(t, flags...)...)
}

func nodesOnDisk(t *testing.T, flags ...string) (nodes []*proc.Node) {
	dir := tmpdir.OnDisk(t) // created first, so that it is removed after the nodes have exited
	for i := range 3 {
		n := proc.NewNode(t, fmt.Sprint("node", i+1), slices.Clone(flags)...)
		n.Dir = filepath.Join(dir, n.ID)
		nodes = append(nodes, n)
	}
	return nodes
}
