//go:build integration

package cluster

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Workers blocked at a follower stay blocked across failovers and receive each element once.
func testForwardedWaitsThroughFailovers(t *testing.T, c *proc.Cluster) {
	node := c.Follower()
	client := plain(t, node)
	var pushed atomic.Int64
	var taken sync.Map
	var count atomic.Int64
	_, stopTaking := traffic(t, 6, func(w int) error {
		got, err := client.BLPop(ctx, time.Second, "jobs").Result()
		if errors.Is(err, redis.Nil) {
			return nil
		}
		if err != nil {
			return err
		}
		if _, twice := taken.LoadOrStore(got[1], true); twice {
			return errors.New("taken twice: " + got[1])
		}
		count.Add(1)
		return nil
	})
	entries := make(chan string, 1)
	go func() {
		got, err := client.XRead(ctx, &redis.XReadArgs{Streams: []string{"log", "$"}}).Result()
		entries <- fmt.Sprint(got, err)
	}()
	awaitBlocked(t, node, 7)
	steps, stopPushing := traffic(t, 2, func(int) error { return client.RPush(ctx, "jobs", pushed.Add(1)).Err() })
	for round := range proc.EnvInt(t, "RAFTKV_FORWARD_ROUNDS", tier.Size(4, 8)) {
		awaitSteps(t, steps, 100)
		replaceLeader(t, c, node, round)
	}
	stopPushing()
	proc.Eventually(t, proc.Timeout, "all are taken", func() error {
		if n := count.Load(); n < pushed.Load() && !t.Failed() {
			return fmt.Errorf("%d of %d, and %d are in the list", n, pushed.Load(), client.LLen(ctx, "jobs").Val())
		}
		return nil
	})
	stopTaking()
	if count.Load() != pushed.Load() {
		t.Errorf("%d were pushed, and %d taken", pushed.Load(), count.Load())
	}
	c.Leader().MustDo("XADD", "log", "1-1", "a", "b")
	if got := receive(t, entries); !strings.Contains(got, "1-1") {
		t.Errorf("blocked XREAD got %s", got)
	}
}

// A hung leader keeps its connections open. Clients of other nodes must not wait for it.
func testForwardingPastAHangingLeader(t *testing.T, c *proc.Cluster) {
	leader, client := c.Leader(), plain(t, c.Follower())
	var count int64
	steps, stop := traffic(t, 2, func(w int) error {
		if w == 0 {
			return client.Exists(ctx, "count").Err()
		}
		n, err := client.Incr(ctx, "count").Result()
		if count++; err == nil && n != count {
			err = fmt.Errorf("INCR number %d gave %d", count, n)
		}
		return err
	})
	awaitSteps(t, steps, 100)
	leader.Signal(syscall.SIGSTOP)
	awaitSteps(t, steps, 100)
	leader.Signal(syscall.SIGCONT)
	c.WaitCaughtUp(leader)
	awaitSteps(t, steps, 100)
	stop()
}

// Clients that ignore redirects see no errors across leader changes, and their commands are applied
// once and in order.
func testForwardingThroughFailovers(t *testing.T, c *proc.Cluster) {
	node := c.Follower()
	client := plain(t, node)
	const workers = 8
	var counts [workers]int64
	steps, stop := traffic(t, workers, func(w int) error {
		key := fmt.Sprint("count", w)
		p := client.Pipeline()
		first := p.Incr(ctx, key)
		p.Ping(ctx) // splits the pipeline into two proposals
		read := p.Get(ctx, key)
		p.Do(ctx, "MULTI")
		p.Do(ctx, "INCR", key)
		p.Do(ctx, "EXEC")
		last := p.Eval(ctx, "return redis.call('INCR', KEYS[1])", []string{key})
		if _, err := p.Exec(ctx); err != nil {
			return err
		}
		had := counts[w]
		if counts[w] += 3; first.Val() != had+1 || read.Val() != fmt.Sprint(had+1) || last.Val() != had+3 {
			return fmt.Errorf("after %d: %v, %v, %v", had, first, read, last)
		}
		return nil
	})
	for round := range proc.EnvInt(t, "RAFTKV_FORWARD_ROUNDS", tier.Size(5, 10)) {
		awaitSteps(t, steps, 100)
		replaceLeader(t, c, node, round)
	}
	awaitSteps(t, steps, 100)
	stop()
	for w, want := range counts {
		if got, err := plain(t, c.Leader()).Get(ctx, fmt.Sprint("count", w)).Int64(); err != nil || got != want {
			t.Errorf("worker %d counted to %d, and the leader has %d, %v", w, want, got, err)
		}
	}
}

// replaceLeader forces a leader change, rotating between transfer, graceful stop and kill. If
// spared is the leader, it always transfers.
func replaceLeader(t *testing.T, c *proc.Cluster, spared *proc.Node, round int) {
	t.Helper()
	switch leader := c.Leader(); {
	case leader == spared:
		leader.MustDo("RAFT.TRANSFER")
	case round%4 == 0:
		leader.MustDo("RAFT.TRANSFER", spared.ID)
	case round%4 == 1:
		leader.Term()
		c.WaitCaughtUp(leader.Start())
	default:
		leader.Kill()
		c.Leader()
		c.WaitCaughtUp(leader.Start())
	}
}

// traffic runs step in several goroutines until stop is called. steps counts the calls.
func traffic(t *testing.T, workers int, step func(worker int) error) (steps *atomic.Int64, stop func()) {
	var over atomic.Bool
	var wg sync.WaitGroup
	steps = new(atomic.Int64)
	for w := range workers {
		wg.Go(func() {
			for !over.Load() {
				if err := step(w); err != nil {
					t.Errorf("worker %d: %v", w, err)
					return
				}
				steps.Add(1)
			}
		})
	}
	stop = func() {
		over.Store(true)
		wg.Wait()
	}
	t.Cleanup(stop)
	return steps, stop
}

// awaitSteps waits for more additional steps.
func awaitSteps(t *testing.T, steps *atomic.Int64, more int64) {
	t.Helper()
	want := steps.Load() + more
	proc.Eventually(t, proc.Timeout, "clients make progress", func() error {
		if steps.Load() < want && !t.Failed() {
			return errors.New("not yet")
		}
		return nil
	})
}
