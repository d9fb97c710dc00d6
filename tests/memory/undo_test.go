//go:build integration

package memory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// An empty node cannot know yet how much more than their size small hashes take.
func TestScriptThatFillsANode(t *testing.T) {
	t.Parallel()
	const limit = 192 * mib
	n := proc.StartClusterOf(t, limitedNode(t, "node1", limit)).Leader()
	_, err := n.Do("EVAL", "for i = 1, 1e6 do redis.call('HSET', i, 'a', 1, 'b', ARGV[1]) end", 0, strings.Repeat("x", 70))
	if peak := limitedPeak(t, n, limit); !strings.Contains(fmt.Sprint(err), "memory_capacity") || peak > limit {
		t.Errorf("got error %v and a peak of %d MiB, want a refusal within the limit", err, peak/mib)
	}
}

// limitedPeak is takePeak for the memory that the limit covers.
func limitedPeak(t *testing.T, n *proc.Node, limit int64) int64 {
	r := commandRun{t: t, node: n, limit: limit}
	return takePeak(t, n) - r.mappedFiles() - r.unlimitedBytes()
}

// wantWithinLimit checks a node's peak since the previous call of takePeak.
func wantWithinLimit(t *testing.T, n *proc.Node, limit int64) {
	t.Helper()
	if got := limitedPeak(t, n, limit); got > limit {
		t.Errorf("the node took %d MiB of %d", got/mib, limit/mib)
	}
}
