//go:build integration

package sharding

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// checkQueryRefusals checks what a query of several groups cannot do.
func checkQueryRefusals(t *testing.T, s *proc.Sharded, c *redis.Client) {
	const inUnit = "Can not run multi sharded command"
	conn := c.Conn()
	defer conn.Close()
	want := func(text string, args ...any) {
		t.Helper()
		if reply, err := conn.Do(ctx, args...).Result(); !strings.Contains(fmt.Sprint(reply, err), text) {
			t.Errorf("%v: got %.100v, %v; want %q", args, reply, err, text)
		}
	}
	want(inUnit, "EVAL", "return redis.call('TS.QUERYINDEX', 'site=north')", 0)
	want("OK", "MULTI")
	want(inUnit, "TS.QUERYINDEX", "site=north")
	want("OK", "DISCARD")
	for _, tag := range []string{"a", "b"} { // in both halves of the slots
		proc.Must(t, s.Client().Do(ctx, "TS.CREATE", "{"+tag+"}private", "LABELS", "owner", tag).Err())
	}
	want("OK", "ACL", "SETUSER", "reader", "on", "nopass", "+@timeseries", "%R~*raw")
	want("OK", "AUTH", "reader", "any")
	want("{7}raw", "TS.MGET", "FILTER", "kind=raw")
	want("NOPERM", "TS.MGET", "FILTER", "owner=a")
	want("NOPERM", "TS.QUERYINDEX", "owner=b")
	want("OK", "AUTH", "default", "any")
}

func TestRulesAcrossSlotsKeepOutASecondGroup(t *testing.T) {
	t.Parallel()
	home := proc.StartCluster(t, 1)
	n := home.Leader()
	n.MustDo("TS.CREATE", "raw")
	n.MustDo("TS.CREATE", "sums")
	n.MustDo("TS.CREATERULE", "raw", "sums", "AGGREGATION", "sum", 5)
	n.MustDo("CONFIG", "SET", "cross-slot", "count")
	proc.Eventually(t, proc.Timeout, "the count", func() error {
		if info := fmt.Sprint(n.MustDo("INFO", "cluster")); !strings.Contains(info, "crossslotstat_rules:calls=1") {
			return fmt.Errorf("got %q", info)
		}
		return nil
	})
	n.MustDo("CONFIG", "SET", "cross-slot", "refuse")
	s := proc.ShardedOf(t, home)
	other := s.StartGroup("g2", 1).Nodes[0]
	if _, err := n.Do("RAFT.GROUP", "ADD", "g2", other.Raft); err == nil || !strings.Contains(err.Error(), `"sums"`) {
		t.Errorf("got %v, want an error that names the rule's keys", err)
	}
	n.MustDo("DEL", "sums")
	s.Admin("RAFT.GROUP", "ADD", "g2", other.Raft)
}
