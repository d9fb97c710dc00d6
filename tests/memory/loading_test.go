//go:build integration

package memory

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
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

// The first values of the snapshot fill the budget, and those that cannot go cold come on top.
func TestEqualTieringNodeJoins(t *testing.T) {
	flags := []string{"--network", "wan", "--data-tiering", "yes", "--data-tiering-memory", "140mb"}
	first := limitedNode(t, "node1", 256*mib, flags...).Start().WaitReady(proc.Timeout)
	// Slots are stored in order, and that of {b} precedes that of {a}.
	mustAddStrings(t, first, "{a}", 2*mib, 132*mib)
	mustAddStrings(t, first, "{b}", 16<<10, tier.Size(160, 460)*mib)
	compactLog(t, first)
	size := memoryField(t, first, "used_memory_dataset")
	second := limitedNode(t, "node2", 256*mib, append(flags, "--join", first.Raft)...).Start()
	awaitData(t, second, size)
	proc.ClusterOf(t, first, second).WaitVoters(2)
	t.Logf("joined with a peak of %d MiB", takePeak(t, second)/mib)
	second.Kill()
	awaitData(t, second.Start(), size)
}

func TestStoppedVoterLimitsTheData(t *testing.T) {
	const limit = 128 * mib
	small := limitedNode(t, "node3", limit)
	c := proc.StartClusterOf(t, limitedNode(t, "node1", limit, "--data-tiering", "yes"), limitedNode(t, "node2", limit, "--data-tiering", "yes"), small)
	small.Term()
	fill := func(prefix string) {
		t.Helper()
		proc.Eventually(t, proc.Timeout, "status explains why writes are rejected", func() error {
			leader := c.Leader()
			addStrings(t, leader, prefix, 16<<10, 248*mib)
			if size := memoryField(t, leader, "used_memory_dataset"); size > limit {
				t.Fatalf("%d MiB were accepted", size/mib)
			}
			if text := statusText(t, leader); !strings.Contains(text, "what node3 can load") || !strings.Contains(text, "stops limiting writes in") {
				return errors.New(text)
			}
			return nil
		})
	}
	fill("a")
	for _, n := range c.Nodes[:2] {
		n.Kill()
	}
	c.Nodes[0].Start()
	c.Nodes[1].Start().WaitReady(longTimeout)
	c.Leader().MustDo("FLUSHALL")
	mustAddStrings(t, c.Leader(), "b", 16<<10, 4*mib)
	fill("c")
	awaitData(t, small.Start(), memoryField(t, c.Leader(), "used_memory_dataset"))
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
	n := proc.NewNode(t, "node1", "--network", "wan").Start().WaitReady(proc.Timeout)
	if o.fill(t, n); o.snapshot {
		compactLog(t, n)
	}
	size := memoryField(t, n, "used_memory_dataset")
	if o.join {
		n = proc.NewNode(t, "node2", "--network", "wan", "--join", n.Raft)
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

func TestTieringHelpsANodeWhoseLogDoesNotFit(t *testing.T) {
	n := proc.NewNode(t, "node1", "--network", "wan").Start().WaitReady(proc.Timeout)
	manyStrings(t, n)
	size := memoryField(t, n, "used_memory_dataset")
	n.Kill()
	setLimit(t, n, 128*mib)
	awaitData(t, n.Start("--data-tiering", "yes"), size)
}

// The capacity falls below the data, so the cluster is full although no write has added anything.
func TestQueueDrainsAfterTheLimitIsLowered(t *testing.T) {
	const entries = 600
	n := proc.NewNode(t, "node1", "--network", "wan").Start().WaitReady(proc.Timeout)
	n.MustDo("XGROUP", "CREATE", "s", "g", "0", "MKSTREAM")
	for range entries {
		n.MustDo("XADD", "s", "*", "f", "v")
	}
	manyStrings(t, n)
	compactLog(t, n)
	n.Term()
	limit := int64(200 * mib)
	if _, err := newCgroup(t, limit); err != nil {
		limit = 176 * mib // all of GOMEMLIMIT is usable
	}
	setLimit(t, n, limit)
	n.Start().WaitReady(longTimeout)
	proc.Eventually(t, proc.Timeout, "the data is far above the capacity", func() error {
		if size, capacity := memoryField(t, n, "used_memory_dataset"), memoryField(t, n, "memory_capacity"); capacity == 0 || size < capacity+capacity/16 {
			return fmt.Errorf("the size is %d, and the capacity %d", size, capacity)
		}
		return nil
	})
	for range entries / 100 {
		n.MustDo("XREADGROUP", "GROUP", "g", "worker", "COUNT", 100, "STREAMS", "s", ">")
	}
}

func TestNodeThatIsTooSmallExits(t *testing.T) {
	for _, o := range []oversized{
		{name: "install", fill: manyStrings, snapshot: true, join: true, starts: 1},
		{name: "catching up", fill: manyStrings, join: true},
		{name: "one entry is not poison", fill: func(_ *testing.T, n *proc.Node) { n.MustDo("SETRANGE", "k", 140*mib, "x") }, starts: 5},
	} {
		t.Run(o.name, o.run)
	}
}
