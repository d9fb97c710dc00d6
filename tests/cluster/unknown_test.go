//go:build integration

package cluster

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A link may deliver a follower's write long after the follower has given up on it.
func TestDelayedForwardingDoesNotOverwriteLaterWrites(t *testing.T) {
	t.Parallel()
	var nodes []*proc.Node
	for i := range 3 {
		nodes = append(nodes, proc.NewNode(t, fmt.Sprint("node", i+1), "--follower-mode", "forward"))
	}
	board := startSwitchboard(t, nodes)
	c := proc.StartClusterOf(t, nodes...)
	for _, tt := range []struct{ name, set, get string }{
		{"proposal", "SET k", "GET k"},
		{"command", "CONFIG SET maxmemory", "CONFIG GET maxmemory"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			follower := c.Follower()
			retry(t, follower, words(tt.set+" 911111111")...)

			release := board.holdRequest("922222222")
			defer release()
			err := plain(t, follower).Do(ctx, words(tt.set+" 922222222")...).Err()
			if err == nil || !strings.HasPrefix(err.Error(), "UNKNOWN") {
				t.Fatalf("the held write: got %v, want UNKNOWN", err)
			}
			retry(t, c.Leader(), words(tt.set+" 933333333")...)

			release()
			leader := c.Leader()
			for range 20 { // the held write is ahead of these
				retry(t, leader, "SET", "other", "v")
			}
			retry(t, follower, "SET", "other", "v")
			if got := fmt.Sprint(leader.MustDo(words(tt.get)...)); !strings.Contains(got, "933333333") {
				t.Errorf("got %s, want 933333333", got)
			}
		})
	}
}

func TestDelayedChangeForHomeDoesNotOverwriteLaterChanges(t *testing.T) {
	t.Parallel()
	home := proc.NewNode(t, "node1")
	board := startSwitchboard(t, []*proc.Node{home})
	s := proc.ShardedOf(t, proc.StartClusterOf(t, home))
	other := s.Add("g2", 1).Nodes[0]
	s.WaitBalanced()
	retry(t, other, words("CONFIG SET maxmemory 911111111")...)

	release := board.holdRequest(base64.StdEncoding.EncodeToString([]byte("922222222"))) // as JSON has it
	defer release()
	if err := plain(t, other).ConfigSet(ctx, "maxmemory", "922222222").Err(); err == nil || !strings.HasPrefix(err.Error(), "UNKNOWN") {
		t.Fatalf("the held change: got %v, want UNKNOWN", err)
	}
	retry(t, home, words("CONFIG SET maxmemory 933333333")...)

	release()
	for range 20 { // the held change is ahead of these
		retry(t, home, words("ACL SETUSER ann on")...)
	}
	if got := fmt.Sprint(home.MustDo(words("CONFIG GET maxmemory")...)); !strings.Contains(got, "933333333") {
		t.Errorf("got %s, want 933333333", got)
	}
}
