//go:build integration

package security

import (
	"encoding/json"
	"fmt"
	"net"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// TestExportsWithTLS checks replication to a real Redis, and the change feed, over TLS.
func TestExportsWithTLS(t *testing.T) {
	t.Parallel()
	a := certs(t)
	n := a.node(t, "node1").Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "early", "v")
	host, port, _ := net.SplitHostPort(n.RESP)
	server := realredis.Former.Run(t, "--tls-replication", "yes", "--tls-ca-cert-file", a.file("ca.crt"),
		"--tls-cert-file", a.file("client-app.crt"), "--tls-key-file", a.file("client-app.key"), "--replicaof", host, port)
	replica := redis.NewClient(&redis.Options{Network: "unix", Addr: server.Socket})
	defer replica.Close()
	httpClient, done := n.HTTPClient()
	defer done()
	for _, key := range []string{"first", "second"} {
		n.MustDo("SET", key, "v")
		proc.Eventually(t, proc.Timeout, "the replica's confirmation", func() error {
			if got := n.MustDo("RAFT.WAITEXPORT", 1, 1000); got != int64(1) {
				return fmt.Errorf("%v have confirmed", got)
			}
			return nil
		})
		if got, err := replica.Exists(ctx, "early", key).Result(); got != 2 {
			t.Errorf("%s: %d, %v", key, got, err)
		}
	}
	res, err := httpClient.Get(n.URL("/changes?from=0&prefix=second"))
	proc.Must(t, err)
	defer res.Body.Close()
	var event struct{ Command []string }
	for lines := json.NewDecoder(res.Body); event.Command == nil; {
		proc.Must(t, lines.Decode(&event))
	}
	if got := fmt.Sprint(event.Command); got != "[SET second v]" {
		t.Errorf("the feed has %s", got)
	}
}
