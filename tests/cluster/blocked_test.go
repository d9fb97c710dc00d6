package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// awaitBlocked waits until n has count blocked clients.
func awaitBlocked(t *testing.T, n *proc.Node, count int) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "a client waits", func() error {
		info, err := n.Do("RAFT.NODE", "INFO", "clients")
		if err == nil && !strings.Contains(fmt.Sprint(info), fmt.Sprintf("blocked_clients:%d\r\n", count)) {
			err = errors.New("not yet")
		}
		return err
	})
}

// receive returns a blocked client's result.
func receive(t *testing.T, from <-chan string) string {
	t.Helper()
	select {
	case got := <-from:
		return got
	case <-time.After(proc.Timeout):
		t.Fatal("the client got nothing")
		return ""
	}
}

// A worker blocks at the leader across a kill and a leadership transfer. It retries failed calls,
// as applications do, and receives each element once.
func testBlockedWorkerAndNewLeader(t *testing.T, c *proc.Cluster) {
	worker, pusher := fastReloadClient(t, c), fastReloadClient(t, c)
	var got []string
	for round, change := range []func(leader *proc.Node){
		func(leader *proc.Node) { leader.Kill() },
		func(leader *proc.Node) { leader.MustDo("RAFT.TRANSFER") },
	} {
		leader := c.Leader()
		served := make(chan string)
		go func() {
			for {
				switch v, err := worker.BRPop(ctx, 0, "queue").Result(); {
				case err == nil:
					served <- v[1]
					return
				case errors.Is(err, redis.Nil), strings.HasPrefix(err.Error(), "UNBLOCKED"):
					served <- err.Error()
					return
				}
			}
		}()
		awaitBlocked(t, leader, 1)
		change(leader)
		next := c.Leader()
		awaitBlocked(t, next, 1)
		first, second := fmt.Sprintf("a%d", round), fmt.Sprintf("b%d", round)
		proc.Must(t, pusher.LPush(ctx, "queue", first, second).Err())
		got = append(got, receive(t, served))
		rest, err := pusher.LRange(ctx, "queue", 0, -1).Result()
		proc.Must(t, err)
		if want := []string{second}; !slices.Equal(rest, want) {
			t.Errorf("after %q the queue has %q, want %q", got, rest, want)
		}
		proc.Must(t, pusher.Del(ctx, "queue").Err())
		if !leader.Running() {
			leader.Start()
			c.WaitCaughtUp(leader)
		}
	}
	if want := []string{"a0", "a1"}; !slices.Equal(got, want) {
		t.Errorf("the worker got %q, want %q", got, want)
	}
}

// A blocking stream read at a follower is served by that follower.
func (lim limits) testBlockedReaderAtFollower(t *testing.T, c *proc.Cluster) {
	follower, leader := c.Follower(), c.Leader()
	reader := follower.ReadOnly()
	entries := make(chan string)
	go func() {
		v, err := reader.XRead(ctx, &redis.XReadArgs{Streams: []string{"s", "$"}, Block: 0}).Result()
		entries <- fmt.Sprint(v, err)
	}()
	awaitBlocked(t, follower, 1)
	leader.MustDo("XADD", "s", "1-1", "f", "v")
	if got, want := receive(t, entries), "[{s [{1-1 map[f:v]"; !strings.HasPrefix(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
	if n, err := leader.Client().Do(ctx, "WAIT", 2, 0).Int(); n != 2 || err != nil {
		t.Errorf("WAIT 2 0: %d, %v", n, err)
	}
	follower.Kill()
	conn := leader.Client().Conn()
	defer conn.Close()
	proc.Must(t, conn.Set(ctx, "k", "v", 0).Err())
	proc.Eventually(t, lim.within(0), "WAITAOF 1 2 100 with a node dead", func() error {
		got, err := conn.Do(ctx, "WAITAOF", 1, 2, 100).Int64Slice()
		if err == nil && slices.Equal(got, []int64{1, 1}) {
			return nil
		}
		if err != nil || len(got) != 2 || got[0] > 1 || got[1] > 1 { // blocking cannot explain these results
			t.Fatalf("WAITAOF 1 2 100 with a node dead: %v, %v", got, err)
		}
		return fmt.Errorf("got %v, want [1 1]", got)
	})
}
