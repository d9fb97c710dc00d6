//go:build integration

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A new leader evicts the keys that were modified longest ago under its predecessor, whoever reads them.
func testLeastRecentlyModifiedAfterFailover(t *testing.T, c *proc.Cluster) {
	node := c.Follower()
	client, value := plain(t, node), strings.Repeat("x", 2000)
	var read, modified []string
	p := client.Pipeline()
	for i := range 200 {
		read, modified = append(read, fmt.Sprint("read", i)), append(modified, fmt.Sprint("modified", i))
		p.MSet(ctx, modified[i], value, read[i], value)
	}
	for _, key := range modified {
		p.Append(ctx, key, "y")
	}
	_, err := p.Exec(ctx)
	proc.Must(t, err)
	replaceLeader(t, c, node, 2) // kills it
	proc.Must(t, client.MGet(ctx, read...).Err())
	proc.Must(t, client.ConfigSet(ctx, "maxmemory", "600kb").Err())
	proc.Eventually(t, proc.Timeout, "eviction", func() error {
		if left := client.Exists(ctx, read...).Val(); left > 120 {
			return fmt.Errorf("%d of the keys that were only read remain", left)
		}
		return nil
	})
	if left := client.Exists(ctx, modified...).Val(); left < 195 {
		t.Errorf("%d of the 200 modified keys remain", left)
	}
	proc.Must(t, client.ConfigSet(ctx, "maxmemory-policy", "volatile-lrm").Err())
	const want = "map[maxmemory-clients:50% maxmemory-policy:volatile-lrm]"
	if got := fmt.Sprint(c.Leader().MustDo("CONFIG", "GET", "maxmemory-policy", "maxmemory-clients")); got != want {
		t.Errorf("the leader has %s, want %s", got, want)
	}
}

// HOTKEYS counts each command once, whether it is forwarded, read on a follower or sent to the leader.
func testHotkeysCountsForwardedCommands(t *testing.T, c *proc.Cluster) {
	follower, leader := plain(t, c.Follower()), plain(t, c.Leader())
	proc.Must(t, follower.Do(ctx, "HOTKEYS", "START", "METRICS", 1, "NET").Err())
	defer follower.Do(ctx, "HOTKEYS", "STOP")
	proc.Must(t, follower.Set(ctx, "k", "v", 0).Err()) // 27 and 5 bytes
	proc.Must(t, follower.Get(ctx, "k").Err())         // 20 and 7 bytes
	proc.Must(t, leader.Get(ctx, "k").Err())
	if got, err := leader.Do(ctx, "HOTKEYS", "GET").Result(); err != nil || !strings.Contains(fmt.Sprint(got), "[k 86]") {
		t.Errorf("got %v, %v; want 86 bytes for k", got, err)
	}
}
