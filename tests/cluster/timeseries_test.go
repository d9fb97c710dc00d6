//go:build integration

package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

func TestLabelQueriesNeedEveryMatch(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1").Start().WaitReady(proc.Timeout)
	n.MustDo("TS.ADD", "public", 1, 1, "LABELS", "site", "north", "open", "yes")
	n.MustDo("TS.ADD", "secret", 1, 2, "LABELS", "site", "north")
	n.MustDo("ACL", "SETUSER", "reader", "on", "nopass", "+@all", "~public", "%W~secret")
	c := dialRaw(t, n)
	c.expect("+OK", "AUTH reader any")
	for _, query := range []string{"TS.QUERYINDEX ", "TS.MGET FILTER ", "TS.MRANGE - + FILTER ", "TS.MREVRANGE - + FILTER "} {
		for filter, want := range map[string]string{"site=north open=yes": "public", "site=north": "-NOPERM TSDB"} {
			c.expect(want, query+filter)
			c.expect(want, "MULTI", query+filter, "EXEC")
			c.expect(want, "MULTI", "TS.INCRBY public 1", query+filter, "EXEC")
			c.expect(want, `EVAL "return redis.pcall(unpack(ARGV))" 0 `+query+filter)
		}
	}
}

func TestQueryLabelsSkipsUnreadableSeries(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1").Start().WaitReady(proc.Timeout)
	n.MustDo("TS.CREATE", "public", "LABELS", "owner", "all")
	n.MustDo("TS.CREATE", "secret", "LABELS", "owner", "boss")
	n.MustDo("ACL", "SETUSER", "reader", "on", "nopass", "+@all", "~public", "%W~secret")
	c, query := n.Client().Conn(), []any{"TS.QUERYLABELS", "VALUES", "owner"}
	defer c.Close()
	script := append([]any{"EVAL", "return redis.call(unpack(ARGV))", 0}, query...)
	readOnly := append([]any{"EVAL_RO"}, script[1:]...)
	for _, user := range []struct{ name, want string }{{"reader", "[all]"}, {"default", "[all boss]"}} {
		proc.Must(t, c.AuthACL(context.Background(), user.name, "any").Err())
		for _, calls := range [][][]any{
			{query}, {script}, {readOnly}, {readOnly}, {{"MULTI"}, query, {"EXEC"}}, {{"MULTI"}, {"TS.INCRBY", "public", 1}, query, {"EXEC"}},
		} {
			var got string
			for _, call := range calls {
				got = fmt.Sprint(c.Do(context.Background(), call...).Result())
			}
			if !strings.Contains(got, user.want) {
				t.Errorf("%v as %s: got %s, want %s", calls, user.name, got, user.want)
			}
		}
	}
}

func testRemovalEndsAReadOnAFollower(t *testing.T, c *proc.Cluster) {
	follower := c.Follower()
	conn := respclient.Open(t, follower.RESP, proc.Timeout)
	for _, removal := range [][]any{{"DEL", "k"}, {"RENAME", "k", "other"}, {"PEXPIRE", "k", 20}, {"FLUSHDB"}, {"FLUSHALL"}} {
		c.Leader().MustDo("TS.ADD", "k", 1, 1)
		proc.Must(t, conn.Send("TS.READ k 0 BLOCK 0 5\r\n"))
		proc.Eventually(t, proc.Timeout, "a blocked client", func() error {
			if list := fmt.Sprint(follower.MustDo("CLIENT", "LIST")); !strings.Contains(list, "flags=b") {
				return fmt.Errorf("CLIENT LIST: got %s", list)
			}
			return nil
		})
		c.Leader().MustDo(removal...)
		if err := conn.Expect("*0\r\n"); err != nil {
			t.Fatalf("after %v: %v", removal, err)
		}
	}
}
