//go:build integration

package memory

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// A node estimates the replies to a batch from its current state. Here the value becomes large only after all clients
// have sent their commands, because the node that commits them is paused until then.
func TestUnforeseenRepliesFitTheLimit(t *testing.T) {
	t.Parallel()
	const limit = 128 * mib
	type load struct {
		path, name, commands string
		clients, size        int
	}
	var loads []load
	for _, path := range []string{"forwarded", "routed"} {
		loads = append(loads,
			load{path, "write", "%s;GETEX {far}", 100, 2_000_000},
			load{path, "small reads", "%s;GET {far}", 300, 500_000},
			load{path, "read", "%s;GET {far}", 100, 2_000_000},
			load{path, "small writes", "%s;GETEX {far}", 300, 500_000},
			load{path, "script", "%s;EVAL return(redis.call('GET',KEYS[1])) 1 {far}", 100, 2_000_000},
			load{path, "write in a transaction", "MULTI;%s;GETEX {far};EXEC", 100, 2_000_000},
			load{path, "read in a transaction", "MULTI;%s;GET {far};EXEC", 100, 2_000_000},
			load{path, "small reads in a transaction", "MULTI;%s;GET {far};GET {far};EXEC", 300, 500_000},
		)
	}
	for _, l := range tier.Sample(7, loads) {
		t.Run(l.path+"/"+l.name, func(t *testing.T) {
			t.Parallel()
			nodes := startPath(t, l.path, limit)
			entrance, leader := nodes[0], nodes[1]
			leader.Signal(syscall.SIGSTOP)
			send := overRESP(fmt.Sprintf(l.commands, fmt.Sprint("SETRANGE {far} ", l.size, " x")))
			done := make(chan error, l.clients)
			for range l.clients {
				go func() { done <- send(entrance) }()
			}
			proc.Eventually(t, proc.Timeout, "all clients are connected", func() error {
				if n := infoField(t, entrance, "clients", "connected_clients"); n < int64(l.clients) {
					return fmt.Errorf("%d are", n)
				}
				return nil
			})
			leader.Signal(syscall.SIGCONT)
			result := func(*proc.Node) error { return <-done }
			burst{name: l.name, clients: l.clients, mayFail: true, send: result}.run(t, nodes...)
		})
	}
}
