//go:build integration

package memory

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

func TestLongFilter(t *testing.T) {
	t.Parallel()
	const limit = 512 * mib
	c := proc.StartClusterOf(t, limitedNode(t, "node1", limit), limitedNode(t, "node2", limit), limitedNode(t, "node3", limit))
	leader := c.Leader()
	leader.MustDo("ACL", "SETUSER", "reader", "on", "nopass", "+@read", "~public:*")
	for _, request := range []string{
		"PING\r\n" + respclient.Encode("EVAL", "redis.call('SET','x',1) return redis.call('TS.QUERYINDEX','a=('..string.rep('1,',15000000)..'1)')", "0"),
		"AUTH reader any\r\n" + respclient.Encode("TS.MGET", "FILTER", "a=("+strings.Repeat("1,", 15_000_000)+"1)"),
	} {
		if got := firstError(leader.RESP, []byte(request), 2); !strings.Contains(got, "needs more memory") {
			t.Fatalf("%.70q: got the error %q, want a refusal", request, got)
		}
	}
	for _, n := range c.Nodes {
		c.WaitCaughtUp(n)
		if got := takePeak(t, n); got > limit {
			t.Errorf("%s took %d MiB of %d", n.ID, got/mib, limit/mib)
		}
	}
	for _, n := range c.Nodes {
		n.Kill()
		n.Start().WaitReady(proc.Timeout)
	}
	if got := c.Leader().MustDo("EXISTS", "x"); got != int64(0) {
		t.Error("the refused script has left a write")
	}
}
