//go:build integration

package security

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func startForwarding(t *testing.T) *proc.Cluster {
	return proc.StartCluster(t, 2, "--follower-mode", "forward", "--maxclients", "11000")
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
