//go:build integration && nightly

package security

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func TestUserChangeCost(t *testing.T) {
	t.Parallel()
	clients := tier.Size(2000, 10_000)
	blockClients := func(t *testing.T, nodes []*proc.Node) {
		openClients(t, nodes[1], clients, line("BLPOP", "jobs", "0"))
		awaitReply(t, nodes[1], fmt.Sprint("blocked_clients:", clients), "INFO", "clients")
		nodes[1].MustDo("SET", "k", "v")
	}
	addUsers := func(_ *testing.T, nodes []*proc.Node) {
		for i := range 3000 {
			nodes[0].MustDo("ACL", "SETUSER", fmt.Sprint("u", i), "on", ">pw", "~*", "+@read")
		}
	}
	single := func(t *testing.T) []*proc.Node { return proc.StartCluster(t, 1, "--maxclients", "11000").Nodes }
	cases := []struct {
		name  string
		start func(*testing.T) []*proc.Node
		load  func(*testing.T, []*proc.Node)
	}{
		{"blocked clients", func(t *testing.T) []*proc.Node {
			c := startForwarding(t)
			return []*proc.Node{c.Leader(), c.Follower()}
		}, blockClients},
		{"idle clients", single, func(t *testing.T, nodes []*proc.Node) { openClients(t, nodes[0], clients, "") }},
		{"users", single, addUsers},
		{"users in two groups", func(t *testing.T) []*proc.Node { home, g2 := twoGroups(t); return []*proc.Node{home, g2} }, addUsers},
	}
	for _, tt := range cases[:tier.Size(1, len(cases))] {
		t.Run(tt.name, func(t *testing.T) {
			nodes := tt.start(t)
			empty := setUserCost(nodes)
			tt.load(t, nodes)
			loaded := setUserCost(nodes)
			if t.Logf("CPU time per change: %s without and %s with them", empty, loaded); loaded > tier.Size(5*empty, 3*empty) {
				t.Error("the cost grows with them")
			}
		})
	}
}

// setUserCost returns the CPU time of all nodes for one ACL SETUSER at the first. It takes the cheapest of several
// rounds, to leave out garbage collections and periodic work.
func setUserCost(nodes []*proc.Node) time.Duration {
	const rounds, changes = 5, 3
	cost := time.Hour
	for range rounds {
		before := cpuTime(nodes)
		for range changes {
			nodes[0].MustDo("ACL", "SETUSER", "measured", "resetkeys", fmt.Sprint("~", marks.Add(1)))
		}
		for _, n := range nodes { // wait for the work that the changes have caused
			n.MustDo("DBSIZE")
		}
		cost = min(cost, (cpuTime(nodes)-before)/changes)
	}
	return cost
}

// cpuTime returns the CPU time that the nodes have used.
func cpuTime(nodes []*proc.Node) (total time.Duration) {
	for _, n := range nodes {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", n.PID()))
		for _, path := range threads {
			var used time.Duration
			text, _ := os.ReadFile(path)
			_, _ = fmt.Sscan(string(text), &used)
			total += used
		}
	}
	return total
}
