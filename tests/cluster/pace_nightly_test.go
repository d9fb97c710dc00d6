//go:build integration && nightly

package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// At this pace, the kernel accepts no output for over a minute at a time.
func TestSlowReaderStaysConnected(t *testing.T) {
	t.Parallel()
	const gets, slowReplies = 2000, 200
	n := startStable(t, 1).Leader()
	n.MustDo("SET", "k", pacedValue)
	conn := respclient.Open(t, n.RESP, proc.Timeout)
	proc.Must(t, conn.Send(strings.Repeat("GET k\r\n", gets)))
	for i := range gets {
		if err := conn.Expect(pacedReply); err != nil {
			t.Fatalf("reply %d: %.200v", i, err)
		}
		if i < slowReplies {
			time.Sleep(500 * time.Millisecond)
		}
	}
}
