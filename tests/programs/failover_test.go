//go:build integration

package programs

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// subscribe subscribes a client to "news" and returns its messages. The subscription is active on
// return.
type subscribe func(t *testing.T, c *proc.Cluster) <-chan string

// A subscriber whose node dies resubscribes automatically at another node. Messages are never
// duplicated or reordered.
func TestSubscribersThroughFailover(t *testing.T) {
	t.Parallel()
	for name, subscribe := range map[string]subscribe{"go-redis": subscribeGoRedis, "ioredis": subscribeIORedis} {
		t.Run(name, func(t *testing.T) {
			c := proc.StartCluster(t, 3)
			messages := subscribe(t, c)
			p := &publisher{client: fastReloadClient(t, c)}
			p.until(t, messages, 20)
			leader := c.Leader()
			leader.Kill()
			p.until(t, messages, 20)
			leader.Start().WaitReady(time.Minute)
			c.Follower().Kill()
			p.until(t, messages, 20)
		})
	}
}

// publisher publishes numbers, in order.
type publisher struct {
	client *redis.ClusterClient
	next   int
	last   int // last number received
}

// until publishes until the subscriber has received more additional messages.
func (p *publisher) until(t *testing.T, messages <-chan string, more int) {
	t.Helper()
	limit := time.After(time.Minute)
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for got := 0; got < more; {
		select {
		case <-tick.C:
			p.next++
			_ = p.client.Publish(ctx, "news", p.next).Err() // it may fail while there is no leader
		case text := <-messages:
			number, err := strconv.Atoi(text)
			proc.Must(t, err)
			if number <= p.last {
				t.Fatalf("message %d came after %d", number, p.last)
			}
			p.last = number
			got++
		case <-limit:
			t.Fatalf("got %d of %d messages; the last was %d of %d", got, more, p.last, p.next)
		}
	}
}

// fastReloadClient returns a go-redis client that reloads the topology frequently. The default is
// once a minute or on a redirect, and PUBLISH is never redirected.
func fastReloadClient(t *testing.T, c *proc.Cluster) *redis.ClusterClient {
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), ClusterStateReloadInterval: 250 * time.Millisecond, DialerRetries: 1})
	t.Cleanup(func() { client.Close() })
	return client
}

func subscribeGoRedis(t *testing.T, c *proc.Cluster) <-chan string {
	sub := fastReloadClient(t, c).Subscribe(ctx, "news")
	t.Cleanup(func() { _ = sub.Close() })
	_, err := sub.Receive(ctx)
	proc.Must(t, err)
	received, texts := sub.Channel(), make(chan string)
	go func() {
		for m := range received {
			texts <- m.Payload
		}
	}()
	return texts
}

func subscribeIORedis(t *testing.T, c *proc.Cluster) <-chan string {
	cmd := program(c, "node", "subscriber.js")
	out, err := cmd.StdoutPipe()
	proc.Must(t, err)
	cmd.Stderr = os.Stderr
	proc.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	lines := bufio.NewScanner(out)
	if !lines.Scan() || lines.Text() != "subscribed" {
		t.Fatal(fmt.Errorf("ioredis did not subscribe: %q", lines.Text()))
	}
	texts := make(chan string)
	go func() {
		for lines.Scan() {
			texts <- lines.Text()
		}
	}()
	return texts
}

// Cluster-aware applications survive the loss of the leader and of a follower. The queue runs all
// jobs, and the rate limiter never exceeds its limit.
func TestScriptsThroughFailover(t *testing.T) {
	t.Parallel()
	t.Run("BullMQ", func(t *testing.T) {
		lines := runWithKills(t, proc.StartCluster(t, 3), 100, "bullmq_failover.js", "300")
		if last := lines[len(lines)-1]; last != "300" {
			t.Errorf("%s of 300 jobs were done", last)
		}
	})
	t.Run("rate-limiter-flexible", func(t *testing.T) {
		lines := runWithKills(t, proc.StartCluster(t, 3), 200, "limiter_failover.js")
		if allowed := len(lines) - 1; allowed > 1000 || allowed < 900 { // some replies are lost
			t.Errorf("%d were allowed, and the limit is 1000", allowed)
		}
	})
}

// Every object that Redis OM has saved as a JSON document survives the loss of the leader, and searches find it at once.
// They still do after a second start has replaced the index.
func TestRedisOMThroughFailover(t *testing.T) {
	t.Parallel()
	c := proc.StartCluster(t, 3)
	lines := runWithKills(t, c, 30, "om_failover.js", "100", "0")
	if last := lines[len(lines)-1]; last != "fetched 100" {
		t.Errorf("got %q, want all 100 objects", last)
	}
	expectOutput(t, program(c, "node", "om_failover.js", "101", "100"), "100\nfetched 101")
}

// runWithKills runs a Node.js application and returns its output. It kills the leader after each
// lines, and a follower after as many more.
func runWithKills(t *testing.T, c *proc.Cluster, each int, args ...string) (lines []string) {
	t.Helper()
	cmd := program(c, "node", args...)
	cmd.Env = append(cmd.Env, "CLUSTER=1")
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	proc.Must(t, err)
	proc.Must(t, cmd.Start())
	late := time.AfterFunc(programTimeout, func() { _ = cmd.Process.Kill() })
	defer late.Stop()
	var dead *proc.Node
	for scan := bufio.NewScanner(out); scan.Scan(); {
		switch lines = append(lines, scan.Text()); len(lines) {
		case each:
			dead = c.Leader()
			dead.Kill()
		case 2 * each:
			dead.Start().WaitReady(time.Minute)
			c.Follower().Kill()
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("after %d lines: %v", len(lines), err)
	}
	return lines
}
