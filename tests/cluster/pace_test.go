//go:build integration

package cluster

import (
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

var (
	pacedValue = strings.Repeat("v", 10_000)
	pacedReply = "$10000\r\n" + pacedValue + "\r\n"
)

// Clients such as redis-py send a whole pipeline before they read a reply. Package server tests this at a leader.
func testPipelineIsSentBeforeItIsRead(t *testing.T, c *proc.Cluster) {
	key := strings.Repeat("k", 100)
	get, set := respclient.Encode("GET", key), respclient.Encode("SET", key, pacedValue)
	conn := respclient.Open(t, c.Follower().RESP, proc.Timeout)
	sendFirst := func(count int, commands, replies string) {
		t.Helper()
		proc.Must(t, conn.Send(strings.Repeat(commands, count)))
		for range count {
			proc.Must(t, conn.Expect(replies))
		}
	}
	sendFirst(2000, set+get, "+OK\r\n"+pacedReply)
	sendFirst(1, respclient.Encode("SET", key, key), "+OK\r\n")
	sendFirst(150_000, get, "$100\r\n"+key+"\r\n")
}
