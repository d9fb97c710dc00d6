//go:build integration

package memory

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// A node estimates the replies to a batch from its current state. Here the value becomes large only after all clients'
// batches have been estimated, because the leader is paused until then.
func TestUnforeseenRepliesFitTheLimit(t *testing.T) {
	const limit = 128 * mib
	for _, tc := range tier.Sample(4, []struct {
		clients, size int
		commands      string
	}{
		{100, 2_000_000, "GETEX k"},
		{400, 500_000, "GET k"},
		{100, 2_000_000, "GET k"},
		{400, 500_000, "GETEX k"},
		{100, 2_000_000, "EVAL return(redis.call('GET',KEYS[1])) 1 k"},
	}) {
		t.Run(fmt.Sprint(strings.Fields(tc.commands)[0], "/", tc.size), func(t *testing.T) {
			nodes := startPath(t, "forwarded", limit)
			follower, leader := nodes[0], nodes[1]
			leader.Signal(syscall.SIGSTOP)
			done, send := make(chan error, tc.clients), overRESP(fmt.Sprint("SETRANGE k ", tc.size, " x;", tc.commands))
			for range tc.clients {
				go func() { done <- send(follower) }()
			}
			proc.Eventually(t, proc.Timeout, "all clients are connected", func() error {
				if n := infoField(t, follower, "clients", "connected_clients"); n < int64(tc.clients) {
					return fmt.Errorf("%d are", n)
				}
				return nil
			})
			leader.Signal(syscall.SIGCONT)
			burst{name: tc.commands, clients: tc.clients, mayFail: true, send: func(*proc.Node) error { return <-done }}.run(t, nodes...)
		})
	}
}
