package cluster

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// badLink degrades what is sent on the connections that it dials. The zero value passes everything.
type badLink struct {
	rate    atomic.Int64 // bytes per second and connection; 0 for no limit
	maxSize atomic.Int64 // a larger write is lost, and blocks the rest of its connection; 0 for no limit
}

type badConn struct {
	net.Conn
	link    *badLink
	blocked atomic.Bool
}

func (c *badConn) Write(b []byte) (n int, err error) {
	if limit := c.link.maxSize.Load(); limit > 0 && int64(len(b)) > limit && !c.blocked.Swap(true) {
		time.AfterFunc(3*time.Second, func() { c.Close() }) // the TCP user timeout
	}
	if c.blocked.Load() {
		return len(b), nil
	}
	for n < len(b) && err == nil {
		size, rate := len(b)-n, c.link.rate.Load()
		if rate > 0 && size > 1000 {
			size = min(size, 8<<10)
			time.Sleep(time.Duration(size) * time.Second / time.Duration(rate))
		}
		size, err = c.Conn.Write(b[n : n+size])
		n += size
	}
	return n, err
}

// badLinks holds the link from each node to each other node, by their positions.
type badLinks [][]badLink

// clusterWithLinks starts a cluster of the given nodes, in which the first leads.
func clusterWithLinks(t *testing.T, nodes ...*testNode) badLinks {
	t.Helper()
	links := make(badLinks, len(nodes))
	for from, tn := range nodes {
		links[from] = make([]badLink, len(nodes))
		tn.wrapConn = func(addr string, c net.Conn) net.Conn {
			for to := range nodes {
				if nodes[to].addr == addr {
					return &badConn{Conn: c, link: &links[from][to]}
				}
			}
			return c
		}
	}
	t.Cleanup(func() { time.Sleep(time.Second) }) // lets throttled writes end
	startTrio(t, nodes)
	eventually(t, "all vote", func() bool { return len(nodes[0].state.Voters()) == len(nodes) })
	nodes[0].write(t, "SET k v")
	return links
}

func threeNodes(t *testing.T) []*testNode {
	return []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
}

func setOfSize(size int) string { return "SET big " + strings.Repeat("x", size) }

// watchWrites keeps sending a command to whichever of the nodes leads. The returned function stops
// it and returns the longest time without a successful write.
func watchWrites(t *testing.T, nodes []*testNode, cmd string) (stop func() time.Duration) {
	ctx, cancel := context.WithCancel(context.Background())

	var mu sync.Mutex
	var longest time.Duration
	last := time.Now()
	mark := func() {
		mu.Lock()
		defer mu.Unlock()
		longest, last = max(longest, time.Since(last)), time.Now()
	}
	for _, tn := range nodes {
		go func() {
			for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				if _, leads := tn.leadership.Serving(); !leads {
					continue
				}
				if _, err := tn.do(0, words(cmd)); err == nil {
					mark()
				}
			}
		}()
	}
	t.Cleanup(cancel)
	return func() time.Duration {
		mark()
		cancel()
		mu.Lock()
		defer mu.Unlock()
		t.Logf("longest time without writes: %v", longest)
		return longest
	}
}
