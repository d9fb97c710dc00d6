//go:build integration

package memory

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// addStrings creates strings with the given total size, or fewer if it gets OOM. Little goes through the log.
func addStrings(t *testing.T, n *proc.Node, prefix string, size, total int) (rejected bool) {
	t.Helper()
	l := newLoad(t, n)
	for key := 0; key < total/size && l.rejected.Load() == 0; {
		pipe := l.client.Pipeline()
		for range max(mib/size, 1) {
			pipe.SetRange(t.Context(), fmt.Sprint(prefix, key), int64(size-1), "x")
			key++
		}
		proc.Must(t, l.exec(t.Context(), pipe))
	}
	return l.rejected.Load() > 0
}

// mustAddStrings is like addStrings, but retries while spilling lags behind.
func mustAddStrings(t *testing.T, n *proc.Node, prefix string, size, total int) {
	t.Helper()
	const step = 4 * mib
	for i := range total / step {
		proc.Eventually(t, proc.Timeout, "the data is accepted", func() error {
			if addStrings(t, n, fmt.Sprint(prefix, i, ":"), size, step) {
				return errors.New("OOM")
			}
			return nil
		})
	}
}

// setLimit changes the memory limit of a stopped node.
func setLimit(t *testing.T, n *proc.Node, limit int64) {
	limited := limitedNode(t, n.ID, limit)
	n.Binary, n.Env = limited.Binary, limited.Env
	t.Cleanup(n.Kill) // before the new cgroup is removed
}

// awaitData waits until a node has a keyspace of the given size.
func awaitData(t *testing.T, n *proc.Node, size int64) {
	t.Helper()
	proc.Must(t, n.Await(longTimeout, func() error {
		if info, err := n.Do("INFO", "memory"); !strings.Contains(fmt.Sprint(info), fmt.Sprintf("used_memory_dataset:%d\r", size)) {
			return errors.Join(errors.New("the data differs"), err)
		}
		return n.Ready()
	}))
}

// compactLog makes a node that joins or lags need a snapshot.
func compactLog(t *testing.T, n *proc.Node) {
	t.Helper()
	proc.Must(t, newLoad(t, n).client.Do(t.Context(), "RAFT.SNAPSHOT").Err())
}

// startTooSmall starts a node that must exit for lack of memory, and returns the limit that it asks for.
func startTooSmall(t *testing.T, n *proc.Node) (need int64) {
	t.Helper()
	n.Start().ExpectExit()
	err := n.Wait(5 * proc.Timeout)
	_, text, _ := strings.Cut(n.LogTail(3), "it needs about ")
	_, missing := fmt.Sscan(text, &need)
	if exit, _ := errors.AsType[*exec.ExitError](err); exit == nil || exit.ExitCode() != 1 || missing != nil {
		t.Fatalf("got %v, and the log ends in %s", err, n.LogTail(5))
	}
	return need * mib
}

// An oversized is data that does not fit into 96 MiB, and the way in which it reaches a node.
type oversized struct {
	name           string
	fill           func(*testing.T, *proc.Node)
	snapshot, join bool
	starts         int // that fail, after the first
}

func manyStrings(t *testing.T, n *proc.Node) { mustAddStrings(t, n, "k", 16<<10, 140*mib) }

func (o oversized) run(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	if o.fill(t, n); o.snapshot {
		compactLog(t, n)
	}
	size := memoryField(t, n, "used_memory_dataset")
	if o.join {
		n = proc.NewNode(t, "node2", "--join", n.Raft)
	} else {
		n.Term()
	}
	if _, err := newCgroup(t, 96*mib); err == nil { // a node may exceed GOMEMLIMIT
		setLimit(t, n, 96*mib)
		need := startTooSmall(t, n)
		for range o.starts {
			startTooSmall(t, n)
		}
		if t.Logf("%d MiB of data need %d MiB", size/mib, need/mib); need > 4*size {
			t.Error("that is too much")
		}
		setLimit(t, n, need)
	} else {
		t.Logf("the kernel enforces no limit: %v", err)
	}
	awaitData(t, n.Start(), size)
}
