package cluster

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// listener records the messages received by a go-redis subscriber, which reconnects when its node
// restarts.
type listener struct {
	node string
	sub  *redis.PubSub
	mu   sync.Mutex
	got  []string // guarded by mu
}

func listen(t *testing.T, n *proc.Node, channel string) *listener {
	t.Helper()
	client := redis.NewClient(&redis.Options{Addr: n.RESP, ReadTimeout: proc.Timeout}) // n.Client is closed when the node dies
	l := &listener{node: n.ID, sub: client.Subscribe(ctx, channel)}
	_, err := l.sub.Receive(ctx) // the confirmation
	proc.Must(t, err)
	var ended sync.WaitGroup
	ended.Go(func() {
		for {
			m, err := l.sub.ReceiveMessage(ctx)
			if err == redis.ErrClosed {
				return
			}
			if err != nil {
				time.Sleep(10 * time.Millisecond)
				continue
			}
			l.mu.Lock()
			l.got = append(l.got, m.Payload)
			l.mu.Unlock()
		}
	})
	t.Cleanup(func() {
		l.sub.Close()
		client.Close()
		ended.Wait()
	})
	return l
}

// listenEverywhere subscribes two clients on each node.
func listenEverywhere(t *testing.T, c *proc.Cluster, channel string) (all []*listener) {
	t.Helper()
	for _, n := range c.Nodes {
		all = append(all, listen(t, n, channel), listen(t, n, channel))
	}
	return all
}

func (l *listener) messages() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.got)
}

// publishers publish numbered messages at all nodes.
type publishers struct {
	stop atomic.Bool
	work sync.WaitGroup
	sent atomic.Int64 // acknowledged publishes
}

func publish(c *proc.Cluster, channel string) *publishers {
	p := &publishers{}
	for i := range 6 {
		client := redis.NewClient(&redis.Options{Addr: c.Nodes[i%len(c.Nodes)].RESP, MaxRetries: -1, ReadTimeout: proc.Timeout}) // a retry could duplicate a message
		p.work.Go(func() {
			defer client.Close()
			for k := 0; !p.stop.Load(); k++ {
				if client.Publish(ctx, channel, fmt.Sprintf("%d:%d", i, k)).Err() == nil {
					p.sent.Add(1)
					time.Sleep(time.Millisecond) // leaves the CPU to other tests
				} else {
					time.Sleep(10 * time.Millisecond)
				}
			}
		})
	}
	return p
}

// more waits for additional publishes.
func (p *publishers) more(t *testing.T) {
	t.Helper()
	before := p.sent.Load()
	proc.Eventually(t, proc.Timeout, "more messages", func() error {
		if n := p.sent.Load() - before; n < 100 {
			return fmt.Errorf("only %d", n)
		}
		return nil
	})
}

func (p *publishers) end() {
	p.stop.Store(true)
	p.work.Wait()
}

// wantAllDelivered stops the publishers and checks that every listener received every message in
// the same order.
func (p *publishers) wantAllDelivered(t *testing.T, listeners []*listener) {
	t.Helper()
	p.end()
	for _, l := range listeners {
		proc.Eventually(t, proc.Timeout, "all messages", func() error {
			if got := len(l.messages()); int64(got) != p.sent.Load() {
				return fmt.Errorf("%s got %d of %d messages", l.node, got, p.sent.Load())
			}
			return nil
		})
	}
	wantOrder(t, listeners)
}

// wantOrder checks that no message is duplicated, that each publisher's order is preserved, and
// that all listeners agree on the order of the messages they share.
func wantOrder(t *testing.T, listeners []*listener) {
	t.Helper()
	for i, l := range listeners {
		got := l.messages()
		place := make(map[string]int, len(got))
		last := make(map[int]int)
		for at, m := range got {
			var publisher, number int
			if _, err := fmt.Sscanf(m, "%d:%d", &publisher, &number); err != nil {
				t.Fatalf("%s got %q", l.node, m)
			}
			if before, any := last[publisher]; any && number <= before {
				t.Fatalf("%s got message %d of publisher %d after %d", l.node, number, publisher, before)
			}
			last[publisher], place[m] = number, at
		}
		for _, other := range listeners[:i] {
			before, shared := -1, 0
			for _, m := range other.messages() {
				at, both := place[m]
				if !both {
					continue
				}
				if shared++; at < before {
					t.Fatalf("%s and %s got %s in another order", l.node, other.node, m)
				}
				before = at
			}
			t.Logf("%s got %d messages, %d of which %s got too", l.node, len(got), shared, other.node)
		}
	}
}

// Messages published at any node reach all subscribers in the same order. A leadership transfer
// loses no message.
func testMessagesInOneOrder(t *testing.T, c *proc.Cluster) {
	listeners := listenEverywhere(t, c, "news")
	p := publish(c, "news")
	for range 3 {
		p.more(t)
		c.Leader().MustDo("RAFT.TRANSFER")
	}
	p.more(t)
	p.wantAllDelivered(t, listeners)
}
