//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// startLoading starts a stopped node and blocks the loading of its stores until finish is called. It takes
// a file lease, which blocks other processes in open; see fcntl(2). A snapshot would not do, because the
// node checks its key before it listens.
func startLoading(t *testing.T, n *proc.Node) (finish func()) {
	t.Helper()
	file, err := os.Open(filepath.Join(n.Dir, "vote.db"))
	proc.Must(t, err)
	t.Cleanup(func() { file.Close() })
	fcntl := func(what, arg uintptr) uintptr {
		got, _, errno := syscall.Syscall(syscall.SYS_FCNTL, file.Fd(), what, arg)
		if errno != 0 {
			t.Fatal(errno)
		}
		return got
	}
	fcntl(syscall.F_SETLEASE, syscall.F_WRLCK)
	n.Start()
	proc.Eventually(t, proc.Timeout, "node opens its stores", func() error {
		if fcntl(syscall.F_GETLEASE, 0) == syscall.F_WRLCK {
			return errors.New("the lease is not asked for")
		}
		return nil
	})
	return func() { file.Close() }
}

// inlineConn sends inline commands and reads single-line replies.
type inlineConn struct {
	t *testing.T
	*respclient.Conn
}

func dialInline(t *testing.T, n *proc.Node) inlineConn {
	t.Helper()
	return inlineConn{t, respclient.Open(t, n.RESP, proc.Timeout)}
}

// send sends text and checks the prefix of each reply.
func (c inlineConn) send(text string, want ...string) {
	c.t.Helper()
	proc.Must(c.t, c.Send(text))
	for _, begins := range want {
		if line, err := c.ReadLine(); !strings.HasPrefix(line, begins) {
			c.t.Fatalf("%q: got %q, %v, want %q", text, line, err, begins)
		}
	}
}

func wantStatus(t *testing.T, n *proc.Node, path string, want int) {
	t.Helper()
	req, err := http.NewRequest(http.MethodGet, n.URL(path), nil)
	proc.Must(t, err)
	res, err := http.DefaultTransport.RoundTrip(req)
	proc.Must(t, err)
	res.Body.Close()
	if res.StatusCode != want {
		t.Errorf("%s: %s, want %d", path, res.Status, want)
	}
}

func testLoadingNodeRedirects(t *testing.T, c *proc.Cluster) {
	n := c.Leader()
	n.MustDo("SET", "k", "v")
	n.MustDo("RAFT.SNAPSHOT")
	n.Kill()
	finish := startLoading(t, n)
	awaitPersistence(t, n, "async_loading:1")
	one := dialInline(t, n)
	one.send("PING\r\nGET k\r\n", "+PONG", "-MOVED")
	one.send("MULTI\r\nSET k w\r\nEXEC\r\n", "+OK", "-MOVED", "-EXECABORT")
	proc.Eventually(t, proc.Timeout, "slot map lists the leader", func() error {
		//lint:ignore SA1019 most cluster clients ask this way
		slots, err := n.Client().ClusterSlots(ctx).Result()
		if err != nil || slots[0].Nodes[0].Addr != proc.ClusterOf(t, without(c.Nodes, n)...).Leader().RESP {
			return fmt.Errorf("%v, %v", slots, err)
		}
		return nil
	})
	wantStatus(t, n, "/key/k", http.StatusTemporaryRedirect)
	dialInline(t, n).send("RAFT.READ LOCAL GET k\r\n", "-LOADING")
	one.send("READONLY\r\nGET k\r\nDBSIZE\r\n", "+OK", "-LOADING", "-LOADING")
	finish()
	n.WaitReady(proc.Timeout)
	one.send("GET k\r\n", "$1", "v")
	awaitPersistence(t, n, "async_loading:0")
}

// A forwarding node sends no redirects while loading.
func testLoadingNodeThatForwards(t *testing.T, c *proc.Cluster) {
	n := c.Follower()
	n.MustDo("SET", "k", "v")
	c.WaitCaughtUp(n)
	n.MustDo("RAFT.SNAPSHOT")
	n.Kill()
	finish := startLoading(t, n)
	awaitPersistence(t, n, "loading:1")
	one := dialInline(t, n)
	one.send("GET k\r\nSET k w\r\n", "-LOADING", "-LOADING")
	finish()
	n.WaitReady(proc.Timeout)
	one.send("GET k\r\n", "$1", "v")
}

func TestLoadingNodeWithoutLeader(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", "--requirepass", "secret")
	n.Password = "secret"
	n.Start().WaitReady(proc.Timeout)
	n.MustDo("SET", "k", "v")
	n.MustDo("RAFT.SNAPSHOT")
	n.Kill()
	finish := startLoading(t, n)
	wantStatus(t, n, "/healthz", http.StatusOK)
	wantStatus(t, n, "/readyz", http.StatusServiceUnavailable)
	wantStatus(t, n, "/key/k", http.StatusUnauthorized)
	awaitPersistence(t, n, "loading:1")
	one := dialInline(t, n)
	one.send("PING\r\nAUTH secret\r\nPING\r\n", "-NOAUTH", "+OK", "+PONG")
	one.send("GET k\r\nSET k w\r\nSAVE\r\nMULTI\r\nSET k x\r\nEXEC\r\n", "-LOADING", "-LOADING", "-LOADING", "+OK", "+QUEUED", "-EXECABORT")
	finish()
	n.WaitReady(proc.Timeout)
	one.send("GET k\r\n", "$1", "v")
}
