//go:build integration

package memory

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Commands below 1 MiB take turns instead. A client that has had its turn must not keep its buffer until the next.
func TestPipelinesOfMediumCommandsTakeTurns(t *testing.T) {
	t.Parallel()
	const clients, commands = 200, 3
	node := proc.StartClusterOf(t, limitedNode(t, "node1", 256*mib)).Leader()
	pipeline := strings.Repeat(respclient.Encode("SET", "k", strings.Repeat("v", 600_000)), commands)
	var all sync.WaitGroup
	for range clients {
		c := respclient.Open(t, node.RESP, 4*proc.Timeout)
		all.Go(func() {
			if err := c.RoundTrip(pipeline, strings.Repeat("+OK\r\n", commands)); err != nil {
				t.Errorf("%.200v", err)
			}
		})
	}
	all.Wait()
}

// Together the requests exceed what the node has for them, but each fits once others have finished.
func TestLargeRequestsTakeTurns(t *testing.T) {
	t.Parallel()
	const limit = 200 * mib
	node := proc.StartClusterOf(t, limitedNode(t, "node1", limit)).Leader()
	value := strings.Repeat("v", 4*mib)
	set := respclient.Encode("SET", "k", value)
	overRESP := func(request, want string) func() {
		return func() {
			if err := respclient.Open(t, node.RESP, 4*proc.Timeout).RoundTrip(request, want); err != nil {
				t.Error(err)
			}
		}
	}
	put := func() {
		r, _ := http.NewRequest(http.MethodPut, node.URL("/key/k"), strings.NewReader(value))
		r.Header.Set("Content-Type", "application/octet-stream")
		res, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Error(err)
			return
		}
		if res.Body.Close(); res.StatusCode != http.StatusOK {
			t.Errorf("PUT: got status %d", res.StatusCode)
		}
	}
	for _, request := range []func(){
		overRESP(set, "+OK\r\n"), overRESP("MULTI\r\n"+set+"EXEC\r\n", "+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n"), put,
	} {
		var clients sync.WaitGroup
		for range tier.Size(20, 60) {
			clients.Go(request)
		}
		clients.Wait()
	}
	wantWithinLimit(t, node, limit)
}

// A routed command holds its memory while the router sends a copy to a session, where it needs memory again. That
// session is in another group, or on the same node if the command was split.
func TestLargeRoutedCommandsTakeTurns(t *testing.T) {
	t.Parallel()
	const limit, clients = 200 * mib, 20
	router, owner := startRouter(t, limit, limit)
	half := strings.Repeat("v", 2*mib)
	for _, b := range []burst{
		{name: "split in one group", send: overRESP("MSET a " + half + " b " + half)},
		{name: "split between groups", send: overRESP("MSET a " + half + " {far} " + half)},
		{name: "command", send: overRESP("SET {far} " + half + half)},
		{name: "transaction", send: overRESP("MULTI;SET {far}a " + half + ";SET {far}b " + half + ";EXEC")},
	} {
		b.clients = clients
		r := &commandRun{t: t, node: router, limit: limit}
		if got := b.run(t, router, owner) - r.mappedFiles(); got > limit+r.unlimitedBytes() {
			t.Errorf("%s: a node took %d MiB of %d", b.name, got/mib, limit/mib)
		}
	}
}
