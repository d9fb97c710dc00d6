package cluster

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A tracking client's own invalidations keep Redis's order among its replies on every node, and arrive
// with them.
func testOwnInvalidations(t *testing.T, c *proc.Cluster) {
	const invalidate = ">2\r\n$10\r\ninvalidate\r\n"
	const ok, k = "+OK\r\n", invalidate + "*1\r\n$1\r\nk\r\n"
	for _, n := range []*proc.Node{c.Leader(), c.Follower()} {
		conn, err := net.Dial("tcp", n.RESP)
		proc.Must(t, err)
		defer conn.Close()
		proc.Must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
		buf := make([]byte, 4096)
		exchange := func(commands string) string { // returns what one read gets
			if commands != "" {
				_, err := io.WriteString(conn, strings.ReplaceAll(commands, ";", "\r\n")+"\r\n")
				proc.Must(t, err)
			}
			size, err := conn.Read(buf)
			proc.Must(t, err)
			return string(buf[:size])
		}
		exchange("HELLO 3")
		for _, tt := range []struct{ before, send, want string }{
			{"GET k", "SET k 1", ok + k},
			{"GET k", "SET k 1;GET k;DEL k;PING", ok + k + "$1\r\n1\r\n:1\r\n" + k + "+PONG\r\n"},
			{"GET k", `EVAL "return redis.call('INCR','k')" 0;PING`, ":1\r\n" + k + "+PONG\r\n"},
			{"GET k", "FLUSHALL ASYNC;PING", ok + invalidate + "_\r\n+PONG\r\n"},
			{"RPUSH k a;LLEN k", "BLPOP k 0", "*2\r\n$1\r\nk\r\n$1\r\na\r\n" + k},
		} {
			// On a busy machine the node may flush all caches in between, which changes the messages.
			var got string
			for try := 0; try < 3 && got != tt.want; try++ {
				seen := exchange("CLIENT TRACKING OFF;DEL k;CLIENT TRACKING ON;" + tt.before + ";ECHO ready")
				for !strings.Contains(seen, "ready\r\n") {
					seen += exchange("")
				}
				got = exchange(tt.send)
			}
			if got != tt.want {
				t.Errorf("%s: %s: got %q, want %q", n.RESP, tt.send, got, tt.want)
			}
		}
	}
}
