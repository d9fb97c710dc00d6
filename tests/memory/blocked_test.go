//go:build integration

package memory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// One write can answer all blocked clients at once.
func TestBlockedClientsFitTheLimit(t *testing.T) {
	t.Parallel()
	const clients, limit = 300, 128 * mib // their replies take twice the limit
	run := func(t *testing.T, command string, nodes ...*proc.Node) {
		done := make(chan error, clients)
		nodes[0].MustDo("EVAL", "for i = 0, ARGV[1] do redis.call('XGROUP', 'CREATE', KEYS[1], i, 0, 'MKSTREAM') end return 1", 1, "{far}", clients)
		for i := range clients {
			go func() { done <- overRESP(strings.ReplaceAll(command, "#", fmt.Sprint(i)))(nodes[0]) }()
		}
		proc.Eventually(t, proc.Timeout, "all clients are blocked", func() error {
			if n := infoField(t, nodes[0], "clients", "blocked_clients"); n < clients {
				return fmt.Errorf("%d are", n)
			}
			return nil
		})
		nodes[0].MustDo("XADD", "{far}", "*", "f", strings.Repeat("v", 900_000))
		burst{name: command, clients: clients, mayFail: true, send: func(*proc.Node) error { return <-done }}.run(t, nodes...)
	}
	for _, path := range tier.Sample(3, []string{"local", "forwarded", "routed"}) {
		for _, command := range []string{"XREAD BLOCK 0 STREAMS {far} 0", "XREADGROUP GROUP # c BLOCK 0 STREAMS {far} >"} {
			t.Run(path+"/"+strings.Fields(command)[0], func(t *testing.T) {
				t.Parallel()
				run(t, command, startPath(t, path, limit)...)
			})
		}
	}
}

// startPath starts nodes that serve the key {far} in the named way. Clients connect to the first.
func startPath(t *testing.T, path string, limit int64) []*proc.Node {
	switch path {
	case "forwarded":
		leader, follower := limitedNode(t, "node1", limit), limitedNode(t, "node2", limit, "--follower-mode", "forward")
		proc.StartClusterOf(t, leader, follower)
		return []*proc.Node{follower, leader}
	case "routed":
		router, owner := startRouter(t, limit, limit)
		return []*proc.Node{router, owner}
	}
	return proc.StartClusterOf(t, limitedNode(t, "node1", limit)).Nodes
}
