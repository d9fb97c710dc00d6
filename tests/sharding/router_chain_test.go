//go:build integration

package sharding

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// A stopped chain is no failure of the node that ran it. The router stays with that follower, which hides a failover.
func testStoppedChainKeepsItsNode(t *testing.T, r *proc.Sharded) {
	conn, leader := respclient.Open(t, r.Home.Nodes[0].RESP, proc.Timeout), r.Groups["g2"].Leader()
	leader.MustDo("RAFT.NODE", "CONFIG", "SET", "slowlog-log-slower-than", "0")
	for range 20 {
		proc.Must(t, conn.RoundTrip("SET {g2}k v\r\nBLPOP {g2}empty 0.01\r\nDEL {g2}k\r\n", "+OK\r\n*-1\r\n:1\r\n"))
	}
	if log := fmt.Sprint(leader.MustDo("RAFT.NODE", "SLOWLOG", "GET", "-1")); strings.Contains(log, "{g2}k") {
		t.Errorf("the leader has served routed commands: %.200s", log)
	}
}

// Blocking commands for another group share its commits while they find data, and hold up the pipeline when they do not.
func testRoutedChains(t *testing.T, r *routed) {
	router, owner := r.Home.Nodes[0], r.Groups["g2"].Nodes[0]
	conn := respclient.Open(t, router.RESP, proc.Timeout)

	t.Run("commits", func(t *testing.T) {
		const pairs = 2000
		before, err := owner.Status()
		proc.Must(t, err)
		proc.Must(t, conn.RoundTrip(strings.Repeat("RPUSH {g2}q a\r\nBLPOP {g2}q 0\r\n", pairs), strings.Repeat(":1\r\n*2\r\n$5\r\n{g2}q\r\n$1\r\na\r\n", pairs)))
		after, err := owner.Status()
		proc.Must(t, err)
		got := after.AppliedIndex - before.AppliedIndex
		if t.Logf("%d commits", got); got > pairs/10 {
			t.Errorf("want at most %d", pairs/10)
		}
	})

	t.Run("later commands wait", func(t *testing.T) {
		proc.Must(t, conn.RoundTrip("SET {g2}n 0\r\nBLPOP {g2}gate 0\r\nINCR {g2}n\r\nINCR {home}n\r\n", "+OK\r\n"))
		proc.Eventually(t, proc.Timeout, "a blocked client", func() error {
			if info := fmt.Sprint(router.MustDo("INFO", "clients")); !strings.Contains(info, "blocked_clients:1") {
				return fmt.Errorf("INFO says %q", info)
			}
			return nil
		})
		other := dialPlain(t, router)
		other.do("INCRBY {g2}n 0", "0")
		other.do("INCRBY {home}n 0", "0")
		other.do("RPUSH {g2}gate a", "1")
		proc.Must(t, conn.Expect("*2\r\n$8\r\n{g2}gate\r\n$1\r\na\r\n:1\r\n:1\r\n"))
	})

	t.Run("a pipeline equals its commands one by one", func(t *testing.T) {
		choices := []string{
			"RPUSH #a 1 2", "RPUSH #b 3", "BLPOP #a #b 0.001", "BRPOP #b 0.001", "BLMOVE #a #b LEFT RIGHT 0.001", "XADD #s MAXLEN 1 1-* f v",
			"XREAD BLOCK 1 STREAMS #s 0", "XREAD BLOCK 1 STREAMS #s $", "INCR #n", "GET #n", "LLEN #a", "BLPOP #n 0.001", "PUBLISH c m", "SPUBLISH #c m",
			"PING", "GET", "SET #large " + strings.Repeat("v", 60_000), `EVAL "return redis.call('INCR',KEYS[1])" 1 #n`,
		}
		rng := rand.New(rand.NewPCG(1, 2))
		for range tier.Size(5, 60) {
			lines := []string{"FLUSHALL\r\n"}
			for tag := "{g2}"; len(lines) < 80; {
				if rng.IntN(12) == 0 {
					tag = []string{"{g2}", "{home}", "{other}"}[rng.IntN(3)]
				}
				lines = append(lines, strings.ReplaceAll(choices[rng.IntN(len(choices))], "#", tag)+"\r\n")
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
	})
}
