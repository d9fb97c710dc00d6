//go:build integration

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

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// No message is lost during a back-to-back rolling restart.
func testMessagesWhileLeadersStop(t *testing.T, c *proc.Cluster) {
	for round := range tier.Size(2, 4) {
		leader := c.Leader()
		stay := proc.ClusterOf(t, slices.DeleteFunc(slices.Clone(c.Nodes), func(n *proc.Node) bool { return n == leader })...)
		channel := fmt.Sprint("news", round)
		listeners := listenEverywhere(t, stay, channel)
		p := publish(stay, channel)
		p.more(t)
		<-leader.Signal(syscall.SIGTERM)
		p.more(t)
		p.wantAllDelivered(t, listeners)
		c.WaitCaughtUp(leader.Start())
	}
}

// When leaders are killed, messages may be lost but are never duplicated or reordered.
func testMessagesWhileLeadersAreKilled(t *testing.T, c *proc.Cluster) {
	listeners := listenEverywhere(t, c, "news")
	p := publish(c, "news")
	for range tier.Size(1, 3) {
		p.more(t)
		leader := c.Leader()
		leader.Kill()
		c.Leader() // wait for the next leader
		p.more(t)
		leader.Start().WaitReady(proc.Timeout)
		c.WaitCaughtUp(leader)
	}
	p.end()
	late := 0 // messages from an additional publisher
	for _, l := range listeners {
		proc.Eventually(t, proc.Timeout, "a late message on "+l.node, func() error {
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

// redis-cli shows messages from another node, in RESP2 and RESP3.
func testRedisCLISubscribes(t *testing.T, c *proc.Cluster) {
	path := redisCLI(t)
	host, port, _ := strings.Cut(c.Follower().RESP, ":")
	limited, cancel := context.WithTimeout(ctx, proc.Timeout)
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

// A client that subscribes under traffic gets every message published after its confirmation, and
// no message that reached its node earlier.
func testSubscribeDuringTraffic(t *testing.T, c *proc.Cluster) {
	var next atomic.Int64 // the number of the message that is being published
	var stop atomic.Bool
	var work sync.WaitGroup
	publisher := redis.NewClient(&redis.Options{Addr: c.Leader().RESP, MaxRetries: -1, ReadTimeout: proc.Timeout})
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
	limited, cancel := context.WithTimeout(ctx, proc.Timeout)
	defer cancel()
	for round := range 12 {
		n := c.Nodes[round%3]
		client := redis.NewClient(&redis.Options{Addr: n.RESP, ReadTimeout: proc.Timeout})
		before := next.Load()
		// This publish is ordered after all earlier messages, so none of them is still in flight.
		proc.Must(t, client.Publish(ctx, "other", "").Err())
		sub := client.Subscribe(ctx, "count")
		_, err := sub.Receive(limited)
		proc.Must(t, err)
		after := next.Load() + 1 // published after the confirmation, regardless of in-flight messages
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

// Messages published by scripts and transactions share the global order. A script rolled back by a
// limit publishes nothing.
func testMessagesOfScriptsInTheSameOrder(t *testing.T, c *proc.Cluster) {
	listeners := listenEverywhere(t, c, "news")
	const script = "redis.call('publish', 'news', ARGV[1])"
	var want []string
	next := func() string {
		want = append(want, strconv.Itoa(len(want)))
		return want[len(want)-1]
	}
	for round := range 9 {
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
		proc.Eventually(t, proc.Timeout, "all messages", func() error {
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
