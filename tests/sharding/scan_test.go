//go:build integration

package sharding

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// awaitSlots waits until the first group by name owns more than the given number of slots, and returns how many.
func awaitSlots(t *testing.T, n *proc.Node, above int64) (slots int64) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "a move", func() error {
		groups, err := n.Groups()
		if err != nil || groups[0].Slots <= above {
			return fmt.Errorf("got %+v, %v", groups, err)
		}
		slots = groups[0].Slots
		return nil
	})
	return slots
}

// clusterScan returns how often a full CLUSTERSCAN finds each key. It calls between after each page.
func clusterScan(t *testing.T, s *proc.Sharded, between func(), options ...any) map[string]int {
	t.Helper()
	client, seen := s.Client(), make(map[string]int)
	for cursor := any("0"); ; between() {
		page, err := client.Do(ctx, append([]any{"CLUSTERSCAN", cursor}, options...)...).Slice()
		proc.Must(t, err)
		for _, key := range page[1].([]any) {
			seen[key.(string)]++
		}
		if cursor = page[0]; cursor == "0" {
			return seen
		}
	}
}

func TestClusterScan(t *testing.T) {
	t.Parallel()
	s := proc.ShardedOf(t, proc.StartCluster(t, 1))
	home := s.Home.Leader()
	keys := append(proc.Fill(t, home.Client(), "key", 1000), proc.Fill(t, home.Client(), "{bar}", 1000)...) // in slot 5061
	pages := 0
	seen := clusterScan(t, s, func() {
		if pages++; pages == 2 {
			s.Add("g2", 1)
		} else if pages > 2 && pages < 8 { // the cursor is within this slot
			s.Move(5061, 5061, []string{"home", "g2"}[pages%2])
		}
	}, "COUNT", 200)
	for _, key := range keys {
		if seen[key] != 1 {
			t.Fatalf("found %s %d times", key, seen[key])
		}
	}
	for _, tt := range []struct {
		options []any
		want    int
	}{
		{[]any{"COUNT", 1 << 40}, 2000}, {[]any{"MATCH", "key1?", "COUNT", 99}, 10}, {[]any{"MATCH", "{bar}1?"}, 10},
		{[]any{"SLOT", 5061}, 1000}, {[]any{"SLOT", 3, "MATCH", "{bar}*"}, 0}, {[]any{"TYPE", "list", "COUNT", 999}, 0},
	} {
		if got := len(clusterScan(t, s, func() {}, tt.options...)); got != tt.want {
			t.Errorf("%v: got %d keys, want %d", tt.options, got, tt.want)
		}
	}
	c := dialText(t, home.RESP)
	for options, want := range map[string]string{ // the errors are those of Valkey 9.1.0
		"1": "ERR Invalid cursor", "x-{foo}-z": "ERR Invalid cursor", "0 COUNT 0": "ERR syntax error", "0 zz": "ERR syntax error",
		"0 SLOT 16384": "ERR Invalid or out of range slot", "0 SLOT 1 SLOT 1": "ERR SLOT option can only be specified once",
		"0-{06S}-0 SLOT 1": "ERR Cursor slot mismatch with SLOT argument", "0-{foo}-0": "MOVED 12182",
	} {
		c.send("CLUSTERSCAN " + options).want(want)
	}
	foreign := s.Groups["g2"].Leader().MustDo("CLUSTERSCAN", "other-{bar}-400000000000", "SLOT", 5061, "COUNT", 2000)
	if got := strings.Count(fmt.Sprint(foreign), "{bar}"); got != 1000 {
		t.Errorf("another cluster's cursor found %d keys, want it to restart the slot", got)
	}
	s.Admin("RAFT.GROUP", "REMOVE", "g2")
	dialText(t, s.Groups["g2"].Nodes[0].RESP).await("PUBLISH c m", "was removed").send("CLUSTERSCAN 0-{foo}-0").want("MOVED 12182")
	c.send("SELECT 1", "SET {06S}other 1", "CLUSTERSCAN 0-{06S}-0").want("OK", "OK", " [{06S}other]]")
	c.send("ACL SETUSER blind on nopass ~* +@all -scan", "AUTH blind x", "CLUSTERSCAN 0-{06S}-0").want("OK", "OK", "NOPERM")
	c.send("ACL SETUSER writer on nopass ~* +@all -@read", "AUTH writer x", "CLUSTERSCAN 0").want("OK", "OK", "NOPERM")
}
