//go:build integration

package cluster

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sys/unix"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/ports"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// fileGate can block the calls that open or read a directory's files, even reads that the page cache would serve.
type fileGate struct {
	events  *os.File
	closed  atomic.Bool
	blocked atomic.Int64 // the number of calls that wait
}

// newColdGate returns an open gate for the cold files that n opens from now on. It uses fanotify, which needs root, and
// calls is a mask of its events.
func newColdGate(t *testing.T, n *proc.Node, calls uint64) *fileGate {
	t.Helper()
	dir := filepath.Join(n.Dir, "cold")
	proc.Must(t, os.MkdirAll(dir, 0o700))
	fd, err := unix.FanotifyInit(unix.FAN_CLASS_CONTENT|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK, unix.O_RDONLY|unix.O_CLOEXEC)
	proc.Must(t, err)
	events := os.NewFile(uintptr(fd), "fanotify")
	g := &fileGate{events: events}
	t.Cleanup(g.open)
	proc.Must(t, unix.FanotifyMark(fd, unix.FAN_MARK_ADD, calls|unix.FAN_EVENT_ON_CHILD, unix.AT_FDCWD, dir))
	go func() {
		var event unix.FanotifyEventMetadata
		for binary.Read(events, binary.NativeEndian, &event) == nil {
			if g.closed.Load() {
				g.blocked.Add(1)
			} else { // an error means that the reader has exited
				_ = binary.Write(events, binary.NativeEndian, unix.FanotifyResponse{Fd: event.Fd, Response: unix.FAN_ALLOW})
			}
			unix.Close(int(event.Fd))
		}
	}()
	return g
}

// open lets the blocked calls continue, and all later ones.
func (g *fileGate) open() { g.events.Close() }

// hangLeaderReads starts three voters with cold keys, and blocks the leader's reads of them. forward maps each node to
// its forwarding port.
func hangLeaderReads(t *testing.T) (c *proc.Cluster, gate *fileGate, forward map[*proc.Node]string) {
	t.Helper()
	const keys = coldKeys(20)
	forward = map[*proc.Node]string{}
	var nodes []*proc.Node
	for i := range 3 {
		addr := ports.Free(t)
		nodes = append(nodes, proc.NewNode(t, fmt.Sprint("node", i+1), append([]string{"--forward-addr", addr}, everythingCold...)...))
		forward[nodes[i]] = addr
	}
	c = proc.StartClusterOf(t, nodes...)
	leader := c.Leader()
	gate = newColdGate(t, leader, unix.FAN_ACCESS_PERM)
	keys.write(t, leader)
	keys.snapshot(t, leader)
	gate.closed.Store(true)
	return c, gate, forward
}

// awaitSuccessor waits until a call of the leader is blocked, and then until another voter takes a write.
func awaitSuccessor(t *testing.T, c *proc.Cluster, leader *proc.Node, gate *fileGate) (successor *proc.Node) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "the leader uses a cold file", func() error {
		if gate.blocked.Load() == 0 {
			return fmt.Errorf("%s has not", leader.ID)
		}
		return nil
	})
	began := time.Now()
	proc.Eventually(t, proc.Timeout, "another voter takes a write", func() (err error) {
		for _, successor = range c.Nodes {
			if successor == leader {
				continue
			}
			if _, err = successor.Do("SET", "k", "v"); err == nil {
				break
			}
		}
		return err
	})
	t.Logf("%s took a write after %s", successor.ID, time.Since(began).Round(time.Millisecond))
	return successor
}

// While the leader cannot make values cold, the writes to its cold keys wait, and with them all forwarded writes.
// It applies every entry, so only the age of the call shows the fault.
func TestLeaderWithHungColdWriteIsReplaced(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3, everythingCold...)
	leader := c.Leader()
	gate := newColdGate(t, leader, unix.FAN_OPEN_PERM)
	gate.closed.Store(true)
	leader.MustDo("SET", "key:0", coldValue(0))
	awaitSuccessor(t, c, leader, gate).MustDo("APPEND", "key:0", "!")
}

// A node reads a cold value before it proposes a change to it. The leader therefore applies all entries, but serves no
// cold key. The test takes api.StuckTimeout.
func TestLeaderWithHungReadIsReplaced(t *testing.T) {
	t.Parallel()
	c, gate, forward := hangLeaderReads(t)
	leader := c.Leader()
	var clients sync.WaitGroup
	for _, request := range []struct{ addr, raw string }{
		{leader.RESP, "GET key:0\r\n"},
		{forward[leader], "APPEND key:1 !\r\n"},
		{leader.HTTP, "GET /key/key:2 HTTP/1.1\r\nHost: " + leader.HTTP + "\r\n\r\n"},
	} {
		conn := respclient.Open(t, request.addr, api.StuckTimeout+proc.Timeout)
		proc.Must(t, conn.Send(request.raw))
		clients.Go(func() {
			if got, err := conn.ReadAll(); got != "" || err != nil {
				t.Errorf("%q: got %.100q, %v; want a disconnect", request.raw, got, err)
			}
		})
	}
	successor := awaitSuccessor(t, c, leader, gate)
	if leader.Ready() == nil {
		t.Error("/readyz passes")
	}
	if ms, _ := leader.MustDo("RAFT.STATUS").(map[any]any)["hung-cold-io-ms"].(int64); ms == 0 {
		t.Error("RAFT.STATUS shows no hung read")
	}
	if report := fmt.Sprint(leader.MustDo("RAFT.DOCTOR")); !strings.Contains(report, leader.ID+" has a read or write of a cold file") {
		t.Errorf("RAFT.DOCTOR shows no hung read:\n%s", report)
	}

	clients.Wait()
	successor.MustDo("SET", "key:1", "later")
	plain := plainAt(t, forward[leader])
	if err := plain.Get(t.Context(), "key:3").Err(); !redis.HasErrorPrefix(err, "CLUSTERDOWN") {
		t.Errorf("a new client got %v, want CLUSTERDOWN", err)
	}

	gate.open()
	proc.Eventually(t, proc.Timeout, "the node serves again", func() error { return plain.Get(t.Context(), "key:3").Err() })
	if got := plain.Get(t.Context(), "key:1").Val(); got != "later" {
		t.Errorf("got %.20q, want the later write", got)
	}
}
