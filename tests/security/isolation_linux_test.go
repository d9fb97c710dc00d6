//go:build integration

package security

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

func startForwarding(t *testing.T) *proc.Cluster {
	return proc.StartCluster(t, 2, append([]string{"--follower-mode", "forward", "--maxclients", "11000"}, longTimeouts...)...)
}

// openClients connects clients that each send a command.
func openClients(t *testing.T, n *proc.Node, count int, command string) (clients []*client) {
	for range count {
		c := dialAs(t, n, "", "")
		c.send("")
		_, _ = io.WriteString(c, command)
		clients = append(clients, c)
	}
	return clients
}

func TestUserChangesLeaveBlockedClientsAlone(t *testing.T) {
	t.Parallel()
	c := startForwarding(t)
	leader, follower := c.Leader(), c.Follower()
	blocked := openClients(t, follower, 10, line("BLPOP", "jobs", "0"))
	awaitReply(t, follower, "blocked_clients:10", "INFO", "clients")
	for i := range 50 {
		leader.MustDo("ACL", "SETUSER", fmt.Sprint("other", i))
		if i >= 25 { // nor do harmless changes to their own user end their waits
			leader.MustDo("ACL", "SETUSER", "default", []string{"-lolwut", "+lolwut"}[i%2])
		}
		follower.MustDo("SET", "k", i)
	}
	for range blocked {
		leader.MustDo("RPUSH", "jobs", "job")
	}
	for _, c := range blocked {
		if got := c.send(""); !strings.HasSuffix(got, "job\r\n") {
			t.Errorf("got %q, want a job", got)
		}
	}
}

func TestUserChangesDoNotConflict(t *testing.T) {
	t.Parallel()
	c := startForwarding(t)
	var pending []func() string
	for i := range 50 {
		var commands []string
		for j := range 4 {
			commands = append(commands, fmt.Sprintf("ACL SETUSER u%d-%d on", i, j))
		}
		pending = append(pending, dialAs(t, c.Nodes[i%2], "", "").last(commands...))
	}
	var all string
	for _, replies := range pending {
		all += replies()
	}
	if got := strings.Count(all, "+OK\r\n"); got != 200 {
		t.Errorf("%d of 200 changes succeeded: %.100q", got, strings.ReplaceAll(all, "+OK\r\n", ""))
	}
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
