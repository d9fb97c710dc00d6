//go:build integration

package cluster

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/respclient"
)

// A rawSubscriber does not reconnect, so a test sees whether it is disconnected.
type rawSubscriber struct {
	*respclient.Conn
	t *testing.T
}

func subscribeRaw(t *testing.T, n *proc.Node, command, name string) rawSubscriber {
	t.Helper()
	s := rawSubscriber{respclient.Open(t, n.RESP, proc.Timeout), t}
	_, err := s.Do(respclient.Encode(command, name))
	proc.Must(t, err)
	return s
}

func (s rawSubscriber) wantPayload(want any) {
	s.t.Helper()
	v, err := s.Receive()
	if err != nil || v.Elems[len(v.Elems)-1].Text() != fmt.Sprint(want) {
		s.t.Fatalf("got %v (%v), want message %v", v, err, want)
	}
}

// wantDisconnect reads up to the end of the connection, and fails at a message with the payload "after".
func (s rawSubscriber) wantDisconnect() {
	s.t.Helper()
	for {
		v, err := s.Receive()
		switch {
		case os.IsTimeout(err):
			s.t.Fatal("the subscriber has missed messages and is still connected")
		case err != nil:
			return
		case v.Elems[len(v.Elems)-1].Text() == "after":
			s.t.Fatal("the subscriber got a message after a gap")
		}
	}
}

// A follower that stays paused loses its feed. It then disconnects the subscribers that have missed a message, and no others.
func testSubscriberWithAGapIsDisconnected(t *testing.T, c *proc.Cluster) {
	leader, follower := c.Leader(), c.Follower()
	quiet := subscribeRaw(t, follower, "SUBSCRIBE", "quiet")
	missed := []rawSubscriber{subscribeRaw(t, follower, "SUBSCRIBE", "news"), subscribeRaw(t, follower, "PSUBSCRIBE", "n*")}
	follower.Signal(syscall.SIGSTOP)
	proc.Eventually(t, proc.Timeout, "the leader drops the feed", func() error {
		if receivers := leader.MustDo("PUBLISH", "news", "before"); receivers != int64(0) {
			return fmt.Errorf("%d receivers", receivers)
		}
		return nil
	})
	follower.Signal(syscall.SIGCONT)
	proc.Eventually(t, proc.Timeout, "the follower rejoins", func() error { return follower.Client().Publish(ctx, "news", "after").Err() })
	for _, s := range missed {
		s.wantDisconnect()
	}
	leader.MustDo("PUBLISH", "quiet", "after")
	quiet.wantPayload("after")
	if info := fmt.Sprint(follower.MustDo("INFO", "stats")); !strings.Contains(info, "client_output_buffer_limit_disconnections:2\r\n") {
		t.Errorf("INFO does not count two disconnections:\n%s", info)
	}
}

// A script cannot wait for a queue. With a higher output limit, a message of 40 MiB and the next one reach every node.
func testOutputLimitRaisesTheQueuesBetweenNodes(t *testing.T, c *proc.Cluster) {
	term := func() int64 {
		status, err := c.Leader().Status()
		proc.Must(t, err)
		return status.Term
	}
	for _, publisher := range []func() *proc.Node{c.Leader, c.Follower} {
		// On a busy machine, the script can stall the leader until it is replaced, which may lose the messages.
		proc.Eventually(t, 5*proc.Timeout, "a run without a failover", func() error {
			before := term()
			err := publishLargeMessage(t, c, publisher())
			if err != nil && term() == before {
				t.Fatal(err)
			}
			return err
		})
	}
}

// publishLargeMessage publishes a message of 40 MiB and a short one from a script, and receives both at every node.
func publishLargeMessage(t *testing.T, c *proc.Cluster, publisher *proc.Node) error {
	var subscribers []rawSubscriber
	for _, n := range c.Nodes {
		s := subscribeRaw(t, n, "SUBSCRIBE", "news")
		defer s.Close()
		subscribers = append(subscribers, s)
	}
	const script = `redis.call('PUBLISH', 'news', string.rep(ARGV[1], 40)) return redis.call('PUBLISH', 'news', 'next')`
	part := strings.Repeat("x", 1<<20)
	if _, err := publisher.Do("EVAL", script, 0, part); err != nil {
		return err
	}
	for i, s := range subscribers {
		for _, size := range []int{40 * len(part), len("next")} {
			if v, err := s.Receive(); err != nil || len(v.Elems[2].Str) != size {
				return fmt.Errorf("%s did not get the message of %d bytes from %s: %v", c.Nodes[i].ID, size, publisher.ID, err)
			}
		}
	}
	return nil
}

func testFailoverDisconnectsNoSubscriber(t *testing.T, c *proc.Cluster) {
	leader := c.Leader()
	var subscribers []rawSubscriber
	for _, n := range c.Nodes {
		if n != leader {
			subscribers = append(subscribers, subscribeRaw(t, n, "SUBSCRIBE", "news"), subscribeRaw(t, n, "PSUBSCRIBE", "*"))
		}
	}
	for _, payload := range []string{"before", "after"} {
		proc.Eventually(t, proc.Timeout, "a message", func() error { return c.Leader().Client().Publish(ctx, "news", payload).Err() })
		for _, s := range subscribers {
			s.wantPayload(payload)
		}
		if leader.Running() {
			leader.Kill()
		}
	}
}
