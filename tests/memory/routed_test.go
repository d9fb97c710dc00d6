//go:build integration

package memory

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// startRouter starts two groups of one node each, and returns the first node. The other owns the hash tag {far}.
func startRouter(t *testing.T, limit, ownerLimit int64) (router, owner *proc.Node) {
	router, owner = limitedNode(t, "router", limit, "--follower-mode", "forward"), limitedNode(t, "owner", ownerLimit, "--group", "g2")
	s := proc.ShardedOf(t, proc.StartClusterOf(t, router))
	s.Groups["g2"] = proc.StartClusterOf(t, owner)
	s.Admin("RAFT.GROUP", "ADD", "g2", owner.Raft)
	s.Move(resp.Slot("far"), resp.Slot("far"), "g2")
	s.Admin("CONFIG", "SET", "cross-slot", "split")
	return router, owner
}

// A burst is one request that many clients send at once.
type burst struct {
	name    string
	clients int
	send    func(n *proc.Node) error
	mayFail bool // the node is so small that some clients may get OOM or be disconnected
}

// run sends the burst to the first node, and checks that all nodes survive it. It returns the highest peak
// resident size of any node.
func (b burst) run(t *testing.T, nodes ...*proc.Node) (highest int64) {
	t.Helper()
	errs, start := make(chan error, b.clients), time.Now()
	var clients sync.WaitGroup
	for range b.clients {
		clients.Go(func() {
			if err := b.send(nodes[0]); err != nil {
				errs <- err
			}
		})
	}
	clients.Wait()
	failed := len(errs)
	if failed > 0 && (!b.mayFail || failed == b.clients) {
		t.Errorf("%s: %d clients have failed, the first with: %v", b.name, failed, <-errs)
	}
	for _, n := range nodes {
		if _, err := n.Do("PING"); err != nil {
			t.Fatalf("%s: %s has not survived: %v", b.name, n.ID, err)
		}
		peak := takePeak(t, n)
		highest = max(highest, peak)
		t.Logf("%s: %s took %d MiB in %v; %d failed", b.name, n.ID, peak/mib, time.Since(start).Round(time.Millisecond), failed)
	}
	return highest
}

// overRESP sends a pipeline of commands, which are separated by semicolons. It returns the first error reply.
func overRESP(commands string) func(*proc.Node) error {
	var pipeline []byte
	for command := range strings.SplitSeq(commands, ";") {
		pipeline = append(pipeline, respclient.Encode(strings.Fields(command)...)...)
	}
	count := strings.Count(commands, ";") + 1
	return func(n *proc.Node) error {
		c, err := net.Dial("tcp", n.RESP)
		if err != nil {
			return err
		}
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(longTimeout))
		if _, err := c.Write(pipeline); err != nil {
			return err
		}
		return skipReplies(bufio.NewReaderSize(c, 64<<10), count)
	}
}

func skipReplies(r *bufio.Reader, count int) (err error) {
	for ; count > 0 && err == nil; count-- {
		var line string
		if line, err = r.ReadString('\n'); err != nil {
			break
		}
		switch n, _ := strconv.Atoi(strings.TrimSpace(line[1:])); {
		case line[0] == '-':
			err = resp.Error(line)
		case line[0] == '$' && n >= 0:
			_, err = r.Discard(n + 2)
		case line[0] == '*':
			count += max(n, 0)
		}
	}
	return err
}

// overHTTP sends a request, whose response must have at least minSize bytes.
func overHTTP(method, path, body string, minSize int64) func(*proc.Node) error {
	return func(n *proc.Node) error {
		request, err := http.NewRequest(method, n.URL(path), strings.NewReader(body))
		if err != nil {
			return err
		}
		client, done := n.HTTPClient()
		defer done()
		client.Timeout = longTimeout
		response, err := client.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		size, err := io.Copy(io.Discard, response.Body)
		if err == nil && (response.StatusCode != http.StatusOK || size < minSize) {
			err = fmt.Errorf("%s with %d bytes", response.Status, size)
		}
		return err
	}
}

func jsonList(command string, n int) string {
	return "[" + strings.Repeat(command+",", n-1) + command + "]"
}

func TestRoutedRepliesFitTheLimit(t *testing.T) {
	t.Parallel()
	const limit, gets = 160 * mib, 180
	router, owner := startRouter(t, limit, limit)
	router.MustDo("SET", "{far}", strings.Repeat("v", mib))
	for _, b := range []burst{
		{name: "HTTP pipeline", clients: 1, send: overHTTP("POST", "/pipeline", jsonList(`["GET","{far}"]`, gets), gets*mib)},
		{name: "write, then reads", clients: 1, send: overRESP("INCR {far}n" + strings.Repeat(";GET {far}", gets))},
		{name: "many clients", clients: 200, send: overRESP("GET {far}")},
	} {
		b.run(t, router, owner)
	}

	// The replies before a write's cannot be sent first, so some do not fit. The write keeps its reply.
	const held = 200
	c := respclient.Open(t, router.RESP, longTimeout)
	proc.Must(t, c.Send(strings.Repeat("GET {far}\r\n", held)+"INCR {far}n\r\n"))
	for range held {
		if got, err := c.ReceiveRaw(); err != nil || len(got) < mib && !strings.HasPrefix(string(got), "-OOM") {
			t.Fatalf("got %.80q, %v; want the value or OOM", got, err)
		}
	}
	proc.Must(t, c.Expect(":2\r\n"))
}
