//go:build integration

package memory

import (
	"errors"
	"io"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// The replies that clients leave unread may take the node's spare memory, but no more.
func TestUnreadRepliesFitTheLimit(t *testing.T) {
	t.Parallel()
	const limit, size, largeSize = 200 * mib, 10_000, 100_000
	node := proc.StartClusterOf(t, limitedNode(t, "node1", limit)).Leader()
	value := strings.Repeat("v", size)
	node.MustDo("SET", "k", value)
	node.MustDo("SET", "large", strings.Repeat("v", largeSize))

	const gets = limit / largeSize
	paused := respclient.Open(t, node.RESP, proc.Timeout)
	proc.Must(t, paused.Send(strings.Repeat("GET large\r\n", gets)))

	var floods sync.WaitGroup
	for range 10 {
		c := respclient.Open(t, node.RESP, proc.Timeout)
		floods.Go(func() {
			block := strings.Repeat("GET k\r\n", 10_000)
			var err error
			for err == nil {
				_ = c.SetWriteDeadline(time.Now().Add(time.Second))
				_, err = io.WriteString(c.Conn, block)
			}
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Logf("a client that never reads was disconnected: %v", err)
			}
		})
	}
	floods.Wait()

	node.MustDo("SET", "other", value)
	for i := range gets { // as much as the node's memory
		if reply, err := paused.ReceiveRaw(); err != nil || len(reply) < largeSize {
			t.Fatalf("reply %d of the paused client: %d bytes, %v", i, len(reply), err)
		}
	}
	wantWithinLimit(t, node, limit)
}
