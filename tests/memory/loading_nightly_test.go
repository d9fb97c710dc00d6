//go:build integration && nightly

package memory

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestNodeExitsWhateverTheData(t *testing.T) {
	t.Parallel()
	repeat := func(scripts, calls int, args string) func(*testing.T, *proc.Node) {
		return func(t *testing.T, n *proc.Node) {
			client := newLoad(t, n).client
			for i := range scripts {
				script := fmt.Sprintf("for i = %d, %d do redis.call(%s) end return 1", i*calls+1, (i+1)*calls, args)
				proc.Must(t, client.Eval(t.Context(), script, nil).Err())
			}
		}
	}
	for name, fill := range map[string]func(*testing.T, *proc.Node){
		"one script":     repeat(1, 300, "'SETRANGE', i, 500000, 'x'"),
		"one sorted set": repeat(30, 10000, "'ZADD', 'k', i, string.rep('x', 200) .. i"),
		"deadlines":      repeat(30, 10000, "'SET', string.rep('x', 200) .. i, 1, 'EX', 100000"),
		"JSON":           repeat(30, 1000, "'JSON.SET', i, '$', '[' .. string.rep('[1],', 800) .. '1]'"),
		"one member": func(t *testing.T, n *proc.Node) {
			proc.Must(t, newLoad(t, n).client.HSet(t.Context(), "k", "f", make([]byte, 100*mib)).Err())
		},
		"long log": func(t *testing.T, n *proc.Node) { coldData{newLoad(t, n), t, 140 * mib / 4096, 4096}.write(0) },
	} {
		t.Run(name+" in the log", oversized{fill: fill}.run)
		t.Run(name+" in a snapshot", oversized{fill: fill, snapshot: true}.run)
		if name == "one member" || name == "long log" { // the others have short entries, which arrive as they are replayed
			t.Run(name+" from the leader", oversized{fill: fill, join: true}.run)
		}
	}
}

func TestEstimateIncludesSearchIndexes(t *testing.T) {
	t.Parallel()
	const documents = 60_000
	n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	n.MustDo("FT.CREATE", "docs", "SCHEMA", "t", "TEXT", "g", "TAG", "n", "NUMERIC")
	g := &coldGroup{t: t, client: newLoad(t, n).client}
	g.fill(documents, 2000, "HSET doc:# n # g g# t a#,b#,c#,d#,e#,f#,g#,h# body")
	g.wantMatches("*", documents)
	compactLog(t, n)
	n.Term()
	if _, err := newCgroup(t, 128*mib); err == nil { // a node may exceed GOMEMLIMIT
		setLimit(t, n, 128*mib)
		setLimit(t, n, startTooSmall(t, n))
	}
	g.client = newLoad(t, n.Start().WaitReady(longTimeout)).client
	g.wantMatches("*", documents)
}

// The cluster fills its memory with values that cannot go cold while a follower is down.
func TestFullTieringNodeReturns(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		t.Run(fmt.Sprint("snapshot ", snapshot), func(t *testing.T) {
			node := func(id string) *proc.Node {
				return limitedNode(t, id, 256*mib, "--data-tiering", "yes", "--data-tiering-memory", "140mb")
			}
			c := proc.StartClusterOf(t, node("node1"), node("node2"), node("node3"))
			leader, follower := c.Leader(), c.Follower()
			mustAddStrings(t, leader, "{b}", 16<<10, 200*mib)
			compactLog(t, follower)
			follower.Kill()
			mustAddStrings(t, leader, "{a}", 2*mib, 160*mib)
			if addStrings(t, leader, "{a}more", 2*mib, 256*mib); snapshot {
				compactLog(t, leader)
			}
			size := memoryField(t, leader, "used_memory_dataset")
			awaitData(t, follower.Start(), size)
			proc.Must(t, newLoad(t, leader).client.Do(t.Context(), "RAFT.AUDIT").Err())
			c.Add(node("node4").Start("--join", leader.Raft))
			awaitData(t, c.Node("node4"), size)
			c.WaitVoters(4)
			t.Logf("%d MiB, %d snapshots sent", size/mib, infoField(t, leader, "stats", "sync_full"))
		})
	}
}

func TestSmallNodeIsPromotedOnceTheDataFits(t *testing.T) {
	t.Parallel()
	first := proc.NewNode(t, "node0").Start().WaitReady(proc.Timeout)
	manyStrings(t, first)
	small := smallNode(t, "--join", first.Raft).Start()
	proc.Eventually(t, proc.Timeout, "the promotion is postponed", func() error {
		if text := first.LogTail(20); !strings.Contains(text, "of memory for data, but the data needs") {
			return errors.New(text)
		}
		return nil
	})
	first.MustDo("SET", "k", "v")
	first.MustDo("FLUSHALL")
	proc.ClusterOf(t, first, small).WaitVoters(2)
}

// The first values of the snapshot fill the budget, and those that cannot go cold come on top.
func TestEqualTieringNodeJoins(t *testing.T) {
	t.Parallel()
	flags := []string{"--data-tiering", "yes", "--data-tiering-memory", "140mb"}
	first := limitedNode(t, "node1", 256*mib, flags...).Start().WaitReady(proc.Timeout)
	// Slots are stored in order, and that of {b} precedes that of {a}.
	mustAddStrings(t, first, "{a}", 2*mib, 132*mib)
	mustAddStrings(t, first, "{b}", 16<<10, 300*mib)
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
	t.Parallel()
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

func TestTieringHelpsANodeWhoseLogDoesNotFit(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
	manyStrings(t, n)
	size := memoryField(t, n, "used_memory_dataset")
	n.Kill()
	setLimit(t, n, 128*mib)
	awaitData(t, n.Start("--data-tiering", "yes"), size)
}

// The capacity falls below the data, so the cluster is full although no write has added anything.
func TestQueueDrainsAfterTheLimitIsLowered(t *testing.T) {
	t.Parallel()
	const entries = 600
	n := proc.NewNode(t, "node1").Start().WaitReady(proc.Timeout)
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
	t.Parallel()
	for _, o := range []oversized{
		{name: "install", fill: manyStrings, snapshot: true, join: true, starts: 1},
		{name: "catching up", fill: manyStrings, join: true},
		{name: "one entry is not poison", fill: func(_ *testing.T, n *proc.Node) { n.MustDo("SETRANGE", "k", 140*mib, "x") }, starts: 5},
	} {
		t.Run(o.name, o.run)
	}
}
