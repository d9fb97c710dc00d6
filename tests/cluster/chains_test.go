//go:build integration

package cluster

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Chains that span several entries run each command once and in order, although the leader changes.
func testChainsSurviveTransfers(t *testing.T, c *proc.Cluster) {
	var clients sync.WaitGroup
	var pipelines atomic.Int64
	var stop atomic.Bool
	defer clients.Wait()
	defer stop.Store(true)
	for i := range 2 * len(c.Nodes) {
		conn := respclient.Open(t, c.Nodes[i%len(c.Nodes)].RESP, proc.Timeout)
		clients.Go(func() {
			client := chainClient{id: i, rng: rand.New(rand.NewPCG(1, uint64(i)))}
			for ; !stop.Load(); pipelines.Add(1) {
				if err := conn.RoundTrip(client.pipeline()); err != nil {
					t.Errorf("client %d: %v", i, err)
					return
				}
			}
		})
	}
	for range tier.Size(2, 30) {
		before := pipelines.Load()
		proc.Eventually(t, proc.Timeout, "more pipelines", func() error {
			if n := pipelines.Load() - before; n < 3 && !t.Failed() {
				return fmt.Errorf("got %d", n)
			}
			return nil
		})
		c.Leader().MustDo("RAFT.TRANSFER")
	}
	stop.Store(true)
	clients.Wait()
	c.WantSameState()
}

// chainClient draws pipelines on keys of its own, and predicts their replies.
type chainClient struct {
	id, count, queued int
	rng               *rand.Rand
}

func (c *chainClient) pipeline() (commands, replies string) {
	var in, out strings.Builder
	for range 40 {
		command, reply := c.next()
		in.WriteString(command + "\r\n")
		out.WriteString(reply + "\r\n")
	}
	return in.String(), out.String()
}

func (c *chainClient) next() (command, reply string) {
	switch n := c.rng.IntN(20); {
	case n < 5:
		c.queued++
		return fmt.Sprintf("RPUSH q%d a", c.id), fmt.Sprintf(":%d", c.queued)
	case n < 11 && c.queued > 0:
		c.queued--
		return fmt.Sprintf("BLPOP q%d 0", c.id), fmt.Sprintf("*2\r\n$2\r\nq%d\r\n$1\r\na", c.id)
	case n < 6:
		return fmt.Sprintf("BLPOP q%d 0.001", c.id), "*-1"
	case n < 13:
		return fmt.Sprintf("LLEN q%d", c.id), fmt.Sprintf(":%d", c.queued)
	case n < 14:
		return "PUBLISH c m", ":0"
	case n < 16: // only a few new scripts share an entry
		c.count++
		return fmt.Sprintf(`EVAL "return redis.call('INCR','n%d') -- %d" 0`, c.id, c.count), fmt.Sprintf(":%d", c.count)
	}
	c.count++
	return fmt.Sprintf("INCR n%d", c.id), fmt.Sprintf(":%d", c.count)
}
