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
		t.Run(name+" from the leader", oversized{fill: fill, join: true}.run)
	}
}

func TestEstimateIncludesSearchIndexes(t *testing.T) {
	const documents = 60_000
	n := proc.NewNode(t, "node1", "--network", "wan").Start().WaitReady(proc.Timeout)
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
				return limitedNode(t, id, 256*mib, "--network", "wan", "--data-tiering", "yes", "--data-tiering-memory", "140mb")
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
	first := proc.NewNode(t, "node0", "--network", "wan").Start().WaitReady(proc.Timeout)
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
