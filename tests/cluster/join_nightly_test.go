//go:build integration && nightly

package cluster

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A node logs an unreachable or non-Raft seed once, and retries until the seed is available.
func TestJoinUnreachableSeed(t *testing.T) {
	t.Parallel()
	first := proc.NewNode(t, "node1")
	outsider := proc.NewNode(t, "stranger").Start().WaitReady(proc.Timeout)
	n := proc.NewNode(t, "node2", "--join", first.Raft+","+outsider.RESP).Start()
	warnings := func() (count int, line string) {
		for l := range strings.Lines(n.LogTail(1000)) {
			if strings.Contains(l, "not admitted to a cluster yet") {
				count, line = count+1, l
			}
		}
		return count, line
	}
	n.AwaitLog(t, "not admitted to a cluster yet")
	first.Start().WaitReady(proc.Timeout)
	proc.Eventually(t, proc.Timeout, "node joins", func() error { return n.Ready() })
	count, line := warnings()
	for _, part := range []string{"cannot reach " + first.Raft, outsider.RESP + " is not the Raft address"} {
		if !strings.Contains(line, part) {
			t.Errorf("it warned %q, want %q in it", line, part)
		}
	}
	// The second seed's message may lag the first, but must not repeat.
	if count > 2 {
		t.Errorf("%d warnings of the same", count)
	}
}
