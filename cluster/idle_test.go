package cluster

import (
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// counter counts the writes to a connection.
type counter struct {
	io.Writer
	writes *atomic.Int64
}

func (c counter) Write(b []byte) (int, error) {
	c.writes.Add(1)
	return c.Writer.Write(b)
}

// countingProxy passes connections on to an address, and counts the messages in both directions.
func countingProxy(t *testing.T, to string, messages *atomic.Int64) (addr string) {
	t.Helper()
	ln, err := network.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	var all sync.WaitGroup
	pass := func(dst, src net.Conn) {
		_, _ = io.Copy(counter{dst, messages}, src)
		dst.Close()
		src.Close()
	}
	all.Go(func() {
		for near, err := ln.Accept(); err == nil; near, err = ln.Accept() {
			far, err := network.Dial(t.Context(), "tcp", to)
			if err != nil {
				near.Close()
				continue
			}
			all.Go(func() { pass(far, near) })
			all.Go(func() { pass(near, far) })
		}
	})
	t.Cleanup(func() { ln.Close(); all.Wait() })
	return ln.Addr().String()
}

// Three idle nodes send about 55 messages a second, or 90 on a host that has stalled, compared with
// over 400 at hashicorp/raft's own rate. A write wakes them.
func TestFewMessagesWhenIdle(t *testing.T) { simulate(t, testFewMessagesWhenIdle) }
func testFewMessagesWhenIdle(t *testing.T) {
	const most, window = 120, 2 * time.Second
	var messages atomic.Int64
	var nodes []*testNode
	for i := range 3 {
		id := fmt.Sprint("n", i+1)
		tn := newNode(t, id)
		tn.advertise = countingProxy(t, tn.addr, &messages)
		tn.run(t, id)
		if nodes = append(nodes, tn); i > 0 {
			addMember(t, nodes[0], api.JoinRequest{ID: id, Raft: tn.advertise})
		}
	}
	eventually(t, "three voters", func() bool { return len(nodes[0].state.Voters()) == 3 })
	eventually(t, fmt.Sprint("at most ", most, " messages a second"), func() bool {
		before, began := messages.Load(), time.Now()
		time.Sleep(window)
		rate := float64(messages.Load()-before) / time.Since(began).Seconds()
		t.Logf("%.0f messages a second", rate)
		return rate > 0 && rate <= most
	})
	leader := leaderOf(t, nodes)
	leader.write(t, "SET k v")
	index := leader.state.Applied.Index.Load()
	for _, tn := range nodes {
		must(t, tn.state.AwaitApplied(background(t), index))
	}
}
