//go:build integration

package sharding

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// A rebalance continues by itself after the leaders on both sides are killed, and no key is lost.
func testRebalanceSurvivesFailovers(t *testing.T, s *proc.Sharded) {
	keys := proc.Fill(t, s.Client(), "key", 2000)
	s.Admin("CONFIG", "SET", "move-rate", 2000)
	g2 := s.Add("g2", 3)
	arrived := int64(0)
	for _, group := range []*proc.Cluster{s.Home, g2} {
		proc.Eventually(t, proc.Timeout, "more slots to arrive", func() error {
			groups, err := s.Home.Leader().Groups()
			if len(groups) != 2 || groups[0].Slots <= arrived && proc.Balanced(groups) != nil {
				return fmt.Errorf("got %+v, %v", groups, err)
			}
			arrived = groups[0].Slots
			return nil
		})
		group.Leader().Kill()
	}
	s.Admin("CONFIG", "SET", "move-rate", "32mb")
	if groups := s.WaitBalanced(); groups[0].Keys == 0 || groups[0].Keys+groups[1].Keys != int64(len(keys)) {
		t.Fatalf("got %+v, want %d keys in two groups", groups, len(keys))
	}
	proc.Eventually(t, proc.Timeout, "all keys to be readable", func() error {
		pipe := s.Client().Pipeline()
		for _, key := range keys {
			pipe.Get(ctx, key)
		}
		_, err := pipe.Exec(ctx)
		return err
	})
}

func testGroupFailsOverWhileHomeIsDown(t *testing.T, s *proc.Sharded) {
	g2 := s.Groups["g2"]
	const key = "foo" // in slot 12182
	proc.Eventually(t, proc.Timeout, "a write", func() error { return s.Client().Set(ctx, key, "before", 0).Err() })
	for _, n := range s.Home.Nodes {
		n.Kill()
	}
	g2.Leader().Kill()
	proc.Eventually(t, proc.Timeout, "a new client to write", func() error {
		return g2.Client().Rename(ctx, key, key).Err() // fails if the key is missing
	})
}

// Once a command for the home group is refused, those behind it in the pipeline must not overtake its retry.
func TestHomeCommandsKeepTheirOrder(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 2, 1, "--leader-wait", "1s")
	home, g2 := s.Home.Nodes[0], s.Groups["g2"].Nodes[0]
	home.Kill()
	awaitReply(t, g2, "CLUSTERDOWN", "SCRIPT", "FLUSH")
	conn := respclient.Open(t, g2.RESP, proc.Timeout)
	proc.Must(t, conn.Send("SCRIPT FLUSH\r\nSCRIPT LOAD 'return 1'\r\nSET foo 1\r\n"))
	for i, want := range []string{"-CLUSTERDOWN", "-CLUSTERDOWN", "+OK"} {
		if got, err := conn.ReadLine(); !strings.HasPrefix(got, want) {
			t.Fatalf("reply %d = %q, %v; want %s", i, got, err, want)
		}
		if i == 0 {
			home.Start()
		}
	}
}
