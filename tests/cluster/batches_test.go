//go:build integration

package cluster

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Pipelines with PUBLISH and blocking commands take few commits, and behave as if their commands were sent one by one.
func testPipelinesShareCommits(t *testing.T, c *proc.Cluster) {
	for role, n := range map[string]*proc.Node{"leader": c.Leader(), "follower": c.Follower()} {
		t.Run(role+"/commits", func(t *testing.T) { testFewCommits(t, n) })
		t.Run(role+"/an empty key", func(t *testing.T) { testWaitCostsNoCommit(t, n) })
		t.Run(role+"/blocked clients come first", func(t *testing.T) { testBlockedClientsComeFirst(t, n) })
		t.Run(role+"/later entries", func(t *testing.T) { testLaterEntriesWait(t, n) })
		t.Run(role+"/random", func(t *testing.T) { testPipelineEqualsSequence(t, n) })
	}
	c.WantSameState()
}

// commitsOf returns how many entries n applies while run runs.
func commitsOf(t *testing.T, n *proc.Node, run func()) int64 {
	t.Helper()
	before, err := n.Status()
	proc.Must(t, err)
	run()
	after, err := n.Status()
	proc.Must(t, err)
	return after.AppliedIndex - before.AppliedIndex
}

func testFewCommits(t *testing.T, n *proc.Node) {
	conn := respclient.Open(t, n.RESP, proc.Timeout)
	for _, tt := range []struct {
		count             int
		commands, replies string
	}{
		{300, "SET k v\r\nPUBLISH c m\r\n", "+OK\r\n:0\r\n"},
		{2000, "RPUSH q a\r\nBLPOP q 0\r\n", ":1\r\n*2\r\n$1\r\nq\r\n$1\r\na\r\n"},
	} {
		got := commitsOf(t, n, func() {
			proc.Must(t, conn.RoundTrip(strings.Repeat(tt.commands, tt.count), strings.Repeat(tt.replies, tt.count)))
		})
		if t.Logf("%d × %q: %d commits", tt.count, tt.commands, got); got > int64(tt.count/10) {
			t.Errorf("want at most %d", tt.count/10)
		}
	}
}

func testWaitCostsNoCommit(t *testing.T, n *proc.Node) {
	conn := respclient.Open(t, n.RESP, proc.Timeout)
	const waits = 20
	got := commitsOf(t, n, func() {
		proc.Must(t, conn.RoundTrip(strings.Repeat("BLPOP empty 0.002\r\n", waits), strings.Repeat("*-1\r\n", waits)))
	})
	if got > waits/4 { // the cluster has entries of its own
		t.Errorf("got %d commits for %d waits", got, waits)
	}
}

// The leader cannot predict that the script gives the first client its data.
func testBlockedClientsComeFirst(t *testing.T, n *proc.Node) {
	first, second := respclient.Open(t, n.RESP, proc.Timeout), respclient.Open(t, n.RESP, proc.Timeout)
	for _, push := range []string{"RPUSH jobs a", `EVAL "return redis.call('RPUSH','jobs','a')" 0`} {
		proc.Must(t, first.Send("BLPOP jobs 0\r\n"))
		awaitBlocked(t, n, 1)
		n.MustDo("SET", "k", "v") // a follower has sent the wait by the time this is committed
		proc.Must(t, second.RoundTrip(push+"\r\nBLPOP jobs 0.05\r\nLLEN jobs\r\n", ":1\r\n*-1\r\n:0\r\n"))
		proc.Must(t, first.Expect("*2\r\n$4\r\njobs\r\n$1\r\na\r\n"))
	}
}

// Only a few new scripts share an entry, so most of them are still queued when the command before them blocks.
func testLaterEntriesWait(t *testing.T, n *proc.Node) {
	conn := respclient.Open(t, n.RESP, proc.Timeout)
	commands, replies := "SET count 0\r\nBLPOP gate 0\r\n", "*2\r\n$4\r\ngate\r\n$1\r\na\r\n"
	for i := range 20 {
		commands += fmt.Sprintf("EVAL \"return redis.call('INCR','count') -- %s %d\" 0\r\n", n.ID, i)
		replies += fmt.Sprintf(":%d\r\n", i+1)
	}
	proc.Must(t, conn.RoundTrip(commands, "+OK\r\n"))
	awaitBlocked(t, n, 1)
	if got := n.MustDo("INCRBY", "count", 0); got != int64(0) {
		t.Errorf("%v scripts have overtaken the blocked command", got)
	}
	n.MustDo("RPUSH", "gate", "a")
	proc.Must(t, conn.Expect(replies))
}

// The large values spread a chain over several proposals.
func testPipelineEqualsSequence(t *testing.T, n *proc.Node) {
	choices := []string{
		"RPUSH a 1 2", "RPUSH b 3", "BLPOP a b 0.001", "BRPOP b 0.001", "BLMOVE a b LEFT RIGHT 0.001", "ZADD z 1 m", "BZPOPMIN z 0.001",
		"XADD s MAXLEN 1 1-* f v", "XREAD BLOCK 1 STREAMS s 0", "XREAD BLOCK 1 STREAMS s $", "INCR n", "GET n", "LLEN a", "PUBLISH c m", "PING", "GET",
		"BLPOP n 0.001", "SET large " + strings.Repeat("v", 60_000), `EVAL "for i=1,1e5 do end return redis.call('INCR','n')" 0`,
	}
	rng := rand.New(rand.NewPCG(1, 2))
	conn := respclient.Open(t, n.RESP, proc.Timeout)
	for round := range tier.Size(2, 40) {
		lines := []string{"FLUSHALL\r\n"}
		for range 60 {
			line := choices[rng.IntN(len(choices))] + "\r\n"
			if lines = append(lines, line); len(line) > 1000 && round%2 == 0 {
				lines = append(lines, line, line, line, line)
			}
		}
		var want strings.Builder
		for _, line := range lines {
			proc.Must(t, conn.Send(line))
			reply, err := conn.ReceiveRaw()
			proc.Must(t, err)
			want.Write(reply)
		}
		proc.Must(t, conn.RoundTrip(strings.Join(lines, ""), want.String()))
	}
}
