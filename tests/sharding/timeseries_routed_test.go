//go:build integration

package sharding

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

func testRoutedSeries(t *testing.T, r *routed) {
	router := r.Home.Nodes[0]
	c := resp2Client(t, router)
	want := func(want, line string) {
		t.Helper()
		var args []any
		for word := range strings.FieldsSeq(line) {
			args = append(args, word)
		}
		if reply, err := c.Do(ctx, args...).Result(); fmt.Sprint(reply) != want {
			t.Errorf("%s: got %v, %v; want %s", line, reply, err, want)
		}
	}
	for name, tag := range r.tags {
		router.MustDo("TS.ADD", tag+"a", 10, 1, "LABELS", "kind", "meter", "remote", name == "g2")
		router.MustDo("TS.CREATE", tag+"b", "LABELS", "kind", "meter")
	}
	want("[kind remote]", "TS.QUERYLABELS LABELS")
	want("[0 1]", "TS.QUERYLABELS VALUES remote FILTER kind=meter")
	want("[[{g2}a [] [[10 1]]]]", "TS.MRANGE - + FILTER kind=meter remote!=0 EXCLUDEEMPTY")
	want("[[10 [1 NaN]]]", "TS.NRANGE 2 {g2}a {g2}b - +")
	want("[[10 1]]", "TS.READ {g2}a + BLOCK 20 2")

	conn := respclient.Open(t, router.RESP, proc.Timeout)
	proc.Must(t, conn.Send("TS.READ {g2}a 11 BLOCK 0 2\r\n"))
	want("20", "TS.ADD {g2}a 20 2")
	want("30", "TS.ADD {g2}a 30 3")
	proc.Must(t, conn.Expect("*2\r\n*2\r\n:20\r\n+2\r\n*2\r\n:30\r\n+3\r\n"))

	// The samples queue up behind a command that waits.
	const samples = 50
	proc.Must(t, conn.Send("TS.READ {g2}b - BLOCK 0 1\r\n"))
	awaitReply(t, router, "blocked_clients:1", "INFO", "clients")
	for range samples {
		time.Sleep(3 * time.Millisecond)
		proc.Must(t, conn.Send("TS.ADD {g2}c * 1\r\n"))
	}
	want("1", "TS.ADD {g2}b 1 1")
	for range 1 + samples {
		reply, err := conn.Receive()
		proc.Must(t, err)
		proc.Must(t, reply.Err())
	}

	router.MustDo("ACL", "SETUSER", "reader", "on", "nopass", "+@all", "~{g2}*")
	proc.Must(t, conn.RoundTrip("AUTH reader any\r\nTS.QUERYLABELS VALUES remote\r\n", "+OK\r\n*1\r\n$1\r\n1\r\n"))
}

func testUnblockedRoutedReadReturnsItsSamples(t *testing.T, r *routed) {
	router := r.Home.Nodes[0]
	c, conn := resp2Client(t, router), respclient.Open(t, router.RESP, proc.Timeout)
	id, err := conn.Do("CLIENT ID\r\n")
	proc.Must(t, err)
	router.MustDo("TS.ADD", "{g2}a", 10, 1)
	for _, from := range []string{"0", "+"} {
		proc.Must(t, conn.Send("TS.READ {g2}a "+from+" BLOCK 0 5\r\n"))
		proc.Eventually(t, proc.Timeout, "a blocked client", func() error {
			if n, err := c.ClientUnblock(ctx, id.Int).Result(); n != 1 {
				return fmt.Errorf("CLIENT UNBLOCK: got %d, %v", n, err)
			}
			return nil
		})
		proc.Must(t, conn.Expect("*1\r\n*2\r\n:10\r\n+1\r\n"))
	}
	proc.Must(t, conn.RoundTrip("EXISTS {g2}a\r\n", ":1\r\n"))
}
