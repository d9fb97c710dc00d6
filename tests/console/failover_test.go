//go:build integration && nightly

package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The script kills the leader during a subscription, and the next leader during a deletion. Then it restarts its own node.
func TestPubSubAndDeletionAcrossFailovers(t *testing.T) {
	const keys = 20_000
	c := proc.StartCluster(t, 3)
	own := c.Follower()
	line := []string{"MSET", "kept 1"}
	for i := range keys {
		line = append(line, fmt.Sprintf("old:%d 1", i))
	}
	if got := (page{t, own, "none"}).run(0, true, strings.Join(line, " ")).String(); got != "[+OK]" {
		t.Fatalf("MSET: %s", got)
	}
	var dead *proc.Node
	control := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/kill-leader":
			for dead = c.Leader(); dead == own; dead = c.Leader() {
				_, _ = own.Do("RAFT.TRANSFER") // the loop checks the outcome
			}
			dead.Kill()
		case "/kill-own":
			dead = own
			dead.Kill()
		default:
			dead.Start().WaitReady(proc.Timeout)
		}
	}))
	defer control.Close()
	browse(t, "outage.js", map[string]any{"url": own.URL("/"), "control": control.URL, "keys": keys})
}
