//go:build integration

package memory

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestSmallCallsAddUp sends a full node small commands, each of which leaves a word of 32 KiB behind.
func TestSmallCallsAddUp(t *testing.T) {
	t.Parallel()
	const limit, wordSize, calls, maxRefused = 128 * mib, 32 << 10, 1500, 300
	tests := []struct{ name, first, call string }{
		{"subscriptions", "PING", "SUBSCRIBE WORD"},
		{"consumers", "PING", "XREADGROUP GROUP g WORD STREAMS s 0"},
		{"tracked keys", "CLIENT TRACKING ON", "GET WORD"},
		{"stored replies", "PING", "RAFT.ONCE SESSION SEQ EVAL return(ARGV[1]) 0 WORD"},
		{"watched keys", "PING", "WATCH WORD"},
		{"users", "PING", "ACL SETUSER uSEQ ~WORD"},
	}
	for _, tt := range tests[:tier.Size(2, len(tests))] {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			n := limitedNode(t, "node1", limit).Start().WaitReady(proc.Timeout)
			n.MustDo("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
			var sessions [8]string
			for i := range sessions {
				sessions[i] = fmt.Sprint(n.MustDo("RAFT.SESSION", "EX", 3600))
			}
			for l, key := newLoad(t, n), 0; l.rejected.Load() == 0; {
				pipe := l.client.Pipeline()
				for range 64 {
					key++
					pipe.Set(t.Context(), strconv.Itoa(key), l.slice(16_000), 0)
				}
				proc.Must(t, l.exec(t.Context(), pipe))
			}
			c := respclient.Open(t, n.RESP, longTimeout)
			_, err := c.Do(tt.first + "\r\n")
			proc.Must(t, err)
			accepted := 0
			for i := 1; i <= min(calls, accepted+maxRefused) && err == nil; i++ { // the client may be disconnected
				seq := strconv.Itoa(i)
				words := strings.NewReplacer("WORD", seq+strings.Repeat("x", wordSize), "SESSION", sessions[i%len(sessions)], "SEQ", seq)
				reply, failure := c.Do(respclient.Encode(strings.Fields(words.Replace(tt.call))...))
				if err = failure; err == nil && reply.Err() == nil {
					accepted++
				}
			}
			t.Logf("%d calls were accepted (%v); the peak RSS is %d MiB", accepted, err, takePeak(t, n)/mib)
			c.Close()
			n.MustDo("FLUSHALL")
			mustAddStrings(t, n, "k", 16<<10, 4*mib)
		})
	}
}
