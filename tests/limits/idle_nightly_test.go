//go:build integration && nightly

package limits

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Clients that have read a large value and stay connected must not keep the memory that writes need.
func TestIdleClientsLeaveMemoryForWrites(t *testing.T) {
	const clients, maxGrowth = 1200, 100 << 20 // their replies take 229 MiB
	var nodes []*proc.Node
	for i := range 2 {
		nodes = append(nodes, proc.NewNode(t, fmt.Sprint("node", i+1), "--follower-mode=forward"))
		nodes[i].Env = []string{"GOMEMLIMIT=256MiB"}
	}
	c := proc.StartClusterOf(t, nodes...)
	value := strings.Repeat("v", 200_000)
	reply := fmt.Sprintf("$%d\r\n%s\r\n", len(value), value)
	c.Leader().MustDo("SET", "k", value)
	for _, tt := range []struct {
		name, request string
		node          *proc.Node
	}{{"leader", "GET k\r\n", c.Leader()}, {"forwarding follower", "GETEX k PERSIST\r\n", c.Follower()}} {
		t.Run(tt.name, func(t *testing.T) {
			withoutGarbage := func() int { // how much there is depends on the machine's load
				tt.node.MustDo("MEMORY", "PURGE")
				return resident(tt.node)
			}
			before := withoutGarbage()
			var all []*client
			for i := range clients {
				all = append(all, dial(t, tt.node.RESP))
				all[i].roundTrip(tt.request, reply)
			}
			grown := withoutGarbage() - before
			if t.Logf("the process grew by %d MiB", grown>>20); grown > maxGrowth {
				t.Errorf("want at most %d MiB", maxGrowth>>20)
			}
			all[0].roundTrip("SET other v\r\n", "+OK\r\n")
			for _, idle := range all {
				idle.roundTrip("PING\r\n", "+PONG\r\n")
			}
		})
	}
}
