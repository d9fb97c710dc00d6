//go:build integration

package memory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/cluster/proc"
)

// A script that touches every key of a full store completes, unless the old values do not fit. A snapshot
// that would keep them too gives way.
func TestScriptOverAllKeys(t *testing.T) {
	const limit, keys, batch = 512 * mib, 270_000, 5000
	n := proc.StartClusterOf(t, limitedNode(t, "node1", limit, "--maxmemory", "300mb")).Leader()
	for i := 0; i < keys; i += batch {
		n.MustDo("EVAL", "for i = ARGV[1], ARGV[2] do redis.call('SET', 'sess:' .. i, ARGV[3]) end return 1", 0, i+1, i+batch, strings.Repeat("x", 1000))
	}
	for _, tt := range []struct{ call, want string }{
		{"'EXPIRE', k, 86400", "<nil>"},
		{"'SETRANGE', k, 0, 'y'", "memory_capacity"},
		{"'DEL', k", "memory_capacity"},
		{"k:sub(-1) == '0' and 'DEL' or 'EXISTS', k", "<nil>"},
	} {
		_, _ = n.Do("BGSAVE") // it fails if a snapshot is running already
		script := "for _, k in ipairs(redis.call('KEYS', 'sess:*')) do redis.call(" + tt.call + ") end return 1"
		err := n.Client().WithTimeout(3*proc.Timeout).Eval(t.Context(), script, nil).Err()
		peak := limitedPeak(t, n, limit)
		t.Logf("%s: peak %d MiB", tt.call, peak/mib)
		if !strings.Contains(fmt.Sprint(err), tt.want) || peak > limit {
			t.Errorf("%s: got error %v, want %s within the limit", tt.call, err, tt.want)
		}
	}
}

// An empty node cannot know yet how much more than their size small hashes take.
func TestScriptThatFillsANode(t *testing.T) {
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
