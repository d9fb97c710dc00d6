//go:build integration

package cluster

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// A burst is the load of clients that each send all their commands before they read a reply.
type burst struct {
	clients, commands, size int
	silent                  bool // the clients use CLIENT REPLY OFF
}

// run sends the burst to a node, and checks that every write was executed. Each increments a counter and
// overwrites one value, so that the data stays small.
func (b burst) run(t *testing.T, n *proc.Node) {
	counter := t.Name()
	set := respclient.Encode("SET", "value", strings.Repeat("x", b.size))
	pair := set + respclient.Encode("INCR", counter)
	var clients sync.WaitGroup
	failures := make(chan error, b.clients)
	for range b.clients {
		c := respclient.Open(t, n.RESP, 4*proc.Timeout)
		clients.Go(func() { failures <- b.send(c, pair) })
	}
	clients.Wait()
	for range b.clients {
		if err := <-failures; err != nil {
			t.Fatal(err)
		}
	}
	if got, want := n.MustDo("GET", counter), fmt.Sprint(b.clients*b.commands); got != want {
		t.Errorf("%v of %s writes were executed", got, want)
	}
}

func (b burst) send(c *respclient.Conn, pair string) error {
	request, replies := strings.Repeat(pair, b.commands), 2*b.commands
	if b.silent {
		request, replies = "CLIENT REPLY OFF\r\n"+request+"CLIENT REPLY ON\r\n", 1
	}
	if err := c.Send(request); err != nil {
		return err
	}
	for range replies {
		if line, err := c.ReadLine(); err != nil || line[0] == '-' {
			return fmt.Errorf("got %q, %v", line, err)
		}
	}
	return nil
}

// A blocking command above 1 MiB does not fit into one log entry.
func testLargeBlockingCommands(t *testing.T, c *proc.Cluster) {
	key := "{q}" + strings.Repeat("k", 2<<20)
	for _, n := range []*proc.Node{c.Leader(), c.Follower()} {
		client := respclient.Open(t, n.RESP, proc.Timeout)
		proc.Must(t, client.RoundTrip(respclient.Encode("BLPOP", key, "0.1"), "*-1\r\n"))

		proc.Must(t, client.Send(respclient.Encode("BLMOVE", key, "{q}", "LEFT", "LEFT", "0")))
		awaitBlocked(t, n, 1)
		c.Leader().MustDo("RPUSH", key, "a", "b")
		proc.Must(t, client.Expect("$1\r\na\r\n"))
		proc.Must(t, client.RoundTrip(respclient.Encode("BLMOVE", key, "{q}", "LEFT", "LEFT", "0"), "$1\r\nb\r\n"))

		proc.Must(t, client.Send(respclient.Encode("BLPOP", key, "0")))
		awaitBlocked(t, n, 1)
		client.Close()
		awaitBlocked(t, n, 0)
		n.MustDo("RPUSH", key, "c")
		if got := n.MustDo("LPOP", key); got != "c" {
			t.Errorf("got %v, want the element that was pushed after the client had left", got)
		}
	}
}

// Each burst exceeds the 32 MiB that a follower has in flight.
func testFollowerMakesBurstsWait(t *testing.T, c *proc.Cluster) {
	for name, b := range map[string]burst{
		"large values": {clients: 48, commands: 1, size: 1_000_000},
		"pipelines":    {clients: 40, commands: 2, size: 600_000},
		"no replies":   {clients: 40, commands: 2, size: 600_000, silent: true},
	} {
		t.Run(name, func(t *testing.T) { b.run(t, c.Follower()) })
	}
}
