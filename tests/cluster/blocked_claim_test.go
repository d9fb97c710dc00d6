package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// No write announces that a pending entry has become idle, so the leader must notice by itself.
func TestBlockedClaimIsServedByTime(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "n1").Start().WaitReady(proc.Timeout)
	n.MustDo("XADD", "jobs", "1-1", "f", "v")
	n.MustDo("XGROUP", "CREATE", "jobs", "g", 0)
	n.MustDo("XREADGROUP", "GROUP", "g", "ann", "STREAMS", "jobs", ">")
	served := make(chan string, 1)
	go func() {
		served <- fmt.Sprint(n.Do("XREADGROUP", "GROUP", "g", "bob", "BLOCK", 0, "CLAIM", 1_000_000, "STREAMS", "jobs", ">"))
	}()
	awaitBlocked(t, n, 1)
	n.MustDo("XCLAIM", "jobs", "g", "ann", 0, "1-1", "IDLE", 999_700)
	if got := receive(t, served); !strings.Contains(got, "1-1 [f v] 10") {
		t.Errorf("got %s, want the entry with an idle time of about 1000 s", got)
	}
}
