package cluster

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/cluster/proc"
)

// listener notes what a go-redis client of one node gets. The client comes back by itself when
// its node does.
type listener struct {
	node string
	sub  *redis.PubSub
	mu   sync.Mutex
	got  []string // guarded by mu
}

func listen(t *testing.T, n *proc.Node, channel string) *listener {
	t.Helper()
	client := redis.NewClient(&redis.Options{Addr: n.RESP}) // the node's own ends with it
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

// listenEverywhere has two clients of each node listen.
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
	sent atomic.Int64 // messages whose publisher got a reply
}

func publish(c *proc.Cluster, channel string) *publishers {
	p := &publishers{}
	for i := range 6 {
		client := redis.NewClient(&redis.Options{Addr: c.Nodes[i%len(c.Nodes)].RESP, MaxRetries: -1}) // a second try could be a second message
		p.work.Go(func() {
			defer client.Close()
			for k := 0; !p.stop.Load(); k++ {
				if client.Publish(ctx, channel, fmt.Sprintf("%d:%d", i, k)).Err() == nil {
					p.sent.Add(1)
				} else {
					time.Sleep(10 * time.Millisecond)
				}
			}
		})
	}
	return p
}

// more waits until they have published some more.
func (p *publishers) more(t *testing.T) {
	t.Helper()
	before := p.sent.Load()
	proc.Eventually(t, proc.Patience, "more messages", func() error {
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

// wantAllHeard ends them, and checks that everybody got all their messages, in one order.
func (p *publishers) wantAllHeard(t *testing.T, listeners []*listener) {
	t.Helper()
	p.end()
	for _, l := range listeners {
		proc.Eventually(t, proc.Patience, "all messages", func() error {
			if got := len(l.messages()); int64(got) != p.sent.Load() {
				return fmt.Errorf("%s got %d of %d messages", l.node, got, p.sent.Load())
			}
			return nil
		})
	}
	wantOrder(t, listeners)
}

// wantOrder checks that nobody got a message twice, nor a publisher's messages in another order
// than it sent them, and that all have got what they share in the same order.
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

// Messages published at all nodes reach the clients of all nodes in one order. Not one is lost
// when leadership is handed over.
func TestMessagesInOneOrder(t *testing.T) {
	c := proc.StartCluster(t, 3)
	listeners := listenEverywhere(t, c, "news")
	p := publish(c, "news")
	for range 5 {
		p.more(t)
		c.Leader().MustDo("RAFT.TRANSFER")
	}
	p.more(t)
	p.wantAllHeard(t, listeners)
}

// Nor is one lost when the nodes are restarted in turn, each right after the last one is back.
func TestMessagesWhileLeadersStop(t *testing.T) {
	c := proc.StartCluster(t, 3)
	for round := range 6 {
		leader := c.Leader()
		stay := proc.ClusterOf(t, slices.DeleteFunc(slices.Clone(c.Nodes), func(n *proc.Node) bool { return n == leader })...)
		channel := fmt.Sprint("news", round)
		listeners := listenEverywhere(t, stay, channel)
		p := publish(stay, channel)
		p.more(t)
		<-leader.Signal(syscall.SIGTERM)
		p.more(t)
		p.wantAllHeard(t, listeners)
		c.WaitCaughtUp(leader.Start())
	}
}

// What scripts and transactions publish has its place in the same order, and a script that a limit
// has undone publishes nothing.
func TestMessagesOfScriptsInTheSameOrder(t *testing.T) {
	c := proc.StartCluster(t, 3)
	listeners := listenEverywhere(t, c, "news")
	const script = "redis.call('publish', 'news', ARGV[1])"
	var want []string
	next := func() string {
		want = append(want, strconv.Itoa(len(want)))
		return want[len(want)-1]
	}
	for round := range 30 {
		n := c.Nodes[round%3] // followers forward scripts without keys
		n.MustDo("EVAL", script+" return 1", 0, next())
		n.MustDo("PUBLISH", "news", next())
		if err := n.Client().Eval(ctx, script+" return ('x'):rep(2^29)", nil, "undone").Err(); !redis.HasErrorPrefix(err, "script takes more") {
			t.Fatalf("got %v, want a limit", err)
		}
		_, err := c.Leader().Client().TxPipelined(ctx, func(p redis.Pipeliner) error {
			p.Eval(ctx, script+" return 1", nil, next())
			p.Publish(ctx, "news", next())
			return nil
		})
		proc.Must(t, err)
	}
	for _, l := range listeners {
		proc.Eventually(t, proc.Patience, "all messages", func() error {
			if got := len(l.messages()); got < len(want) {
				return fmt.Errorf("%s got %d of %d messages", l.node, got, len(want))
			}
			return nil
		})
		if got := l.messages(); !slices.Equal(got, want) {
			t.Errorf("%s got %v", l.node, got)
		}
	}
}

// When leaders are killed, messages may be lost, but none comes twice or in another order.
func TestMessagesWhileLeadersAreKilled(t *testing.T) {
	c := proc.StartCluster(t, 3)
	listeners := listenEverywhere(t, c, "news")
	p := publish(c, "news")
	for range 4 {
		p.more(t)
		leader := c.Leader()
		leader.Kill()
		c.Leader() // the next one
		p.more(t)
		leader.Start().WaitReady(proc.Patience)
		c.WaitCaughtUp(leader)
	}
	p.end()
	late := 0 // messages of one more publisher
	for _, l := range listeners {
		proc.Eventually(t, proc.Patience, "a late message on "+l.node, func() error {
			late++
			proc.Must(t, c.Nodes[0].Client().Publish(ctx, "news", fmt.Sprintf("99:%d", late)).Err())
			if got := l.messages(); len(got) == 0 || !strings.HasPrefix(got[len(got)-1], "99:") {
				return fmt.Errorf("none of %d is there", late)
			}
			return nil
		})
	}
	wantOrder(t, listeners)
}

// Who subscribes while messages come misses nothing that is published after the reply, and gets
// nothing that has reached its node before.
func TestSubscribeDuringTraffic(t *testing.T) {
	c := proc.StartCluster(t, 3)
	var next atomic.Int64 // the number of the message that is being published
	var stop atomic.Bool
	var work sync.WaitGroup
	publisher := redis.NewClient(&redis.Options{Addr: c.Leader().RESP, MaxRetries: -1})
	defer publisher.Close()
	work.Go(func() {
		for !stop.Load() {
			if err := publisher.Publish(ctx, "count", next.Load()).Err(); err != nil {
				t.Error(err)
				return
			}
			next.Add(1)
		}
	})
	defer work.Wait()
	defer stop.Store(true)
	limited, cancel := context.WithTimeout(ctx, proc.Patience)
	defer cancel()
	for round := range 30 {
		n := c.Nodes[round%3]
		client := redis.NewClient(&redis.Options{Addr: n.RESP})
		before := next.Load()
		// This comes back behind all earlier messages, so none of those is on its way any more.
		proc.Must(t, client.Publish(ctx, "other", "").Err())
		sub := client.Subscribe(ctx, "count")
		_, err := sub.Receive(limited)
		proc.Must(t, err)
		after := next.Load() + 1 // published after the reply, whatever is under way
		m, err := sub.ReceiveMessage(limited)
		proc.Must(t, err)
		first, err := strconv.ParseInt(m.Payload, 10, 64)
		proc.Must(t, err)
		if first < before || first > after {
			t.Errorf("%s: the first message is %d, want one of %d to %d", n.ID, first, before, after)
		}
		for want := first + 1; want < first+50; want++ {
			if m, err := sub.ReceiveMessage(limited); err != nil || m.Payload != strconv.FormatInt(want, 10) {
				t.Fatalf("%s: got %v, %v, want message %d", n.ID, m, err, want)
			}
		}
		sub.Close()
		client.Close()
	}
}

// redis-cli shows messages from another node, in RESP2 and RESP3.
func TestRedisCLISubscribes(t *testing.T) {
	path := redisCLI(t)
	c := proc.StartCluster(t, 2)
	host, port, _ := strings.Cut(c.Follower().RESP, ":")
	limited, cancel := context.WithTimeout(ctx, proc.Patience)
	defer cancel()
	for _, proto := range []string{"-2", "-3"} {
		cmd := exec.CommandContext(limited, path, "-h", host, "-p", port, proto, "--csv", "PSUBSCRIBE", "ne*")
		out, err := cmd.StdoutPipe()
		proc.Must(t, err)
		proc.Must(t, cmd.Start())
		lines := bufio.NewScanner(out)
		for i, want := range []string{"Reading messages... (press Ctrl-C to quit)", `"psubscribe","ne*",1`, `"pmessage","ne*","news","hello"`} {
			if !lines.Scan() || !strings.HasSuffix(lines.Text(), want) {
				t.Errorf("%s: redis-cli shows %q, want %q", proto, lines.Text(), want)
			}
			if i == 1 {
				c.Leader().MustDo("PUBLISH", "news", "hello")
			}
		}
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
}
