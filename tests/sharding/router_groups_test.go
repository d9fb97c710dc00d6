//go:build integration

package sharding

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Pipelines of increments must get consecutive numbers while groups come and go, and leaders die.
func TestRouterKeepsOrderThroughMovesAndFailovers(t *testing.T) {
	t.Parallel()
	s := proc.StartSharded(t, 1, 1, "--follower-mode", "forward")
	var stop atomic.Bool
	var wg sync.WaitGroup
	var pipelines atomic.Int64
	finish := sync.OnceFunc(func() { stop.Store(true); wg.Wait() })
	defer finish()
	for id := range 4 {
		wg.Go(func() {
			counters := newCounters(s.Home.Nodes[0], id)
			for ; !stop.Load(); pipelines.Add(1) {
				time.Sleep(10 * time.Millisecond) // leaves the CPU to other tests
				if err := counters.increment(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	progress := func() {
		t.Helper()
		target := pipelines.Load() + 20
		proc.Eventually(t, proc.Timeout, "more pipelines", func() error {
			if pipelines.Load() < target {
				return fmt.Errorf("%d to go", target-pipelines.Load())
			}
			return nil
		})
	}
	progress()
	g2 := s.Add("g2", 3)
	s.Add("g3", 1)
	s.WaitBalanced()
	progress()
	leader := g2.Leader()
	leader.Kill()
	progress()
	leader.Start().WaitReady(proc.Timeout) // or SIGTERM may precede its handler
	g2.Follower().Term()
	progress()
	s.Admin("RAFT.GROUP", "REMOVE", "g3")
	s.WaitBalanced()
	progress()
}

// counters is one client's keys, with the range of values that each may have.
type counters struct {
	client    *redis.Client
	keys      []string
	low, high []int64
}

func newCounters(n *proc.Node, id int) *counters {
	const count = 12
	c := &counters{low: make([]int64, count), high: make([]int64, count)}
	c.client = redis.NewClient(&redis.Options{Addr: n.RESP, MaxRetries: -1, PoolSize: 1, ReadTimeout: time.Minute})
	for i := range count {
		c.keys = append(c.keys, fmt.Sprint("counter:", id, ":", i))
	}
	return c
}

func (c *counters) increment() error {
	pipe := c.client.Pipeline()
	var results []*redis.IntCmd
	for range 3 {
		for _, key := range c.keys {
			results = append(results, pipe.Incr(ctx, key))
		}
	}
	_, _ = pipe.Exec(ctx) // each result has its own error
	for k, result := range results {
		i := k % len(c.keys)
		switch n, err := result.Result(); {
		case err == nil && (n <= c.low[i] || n > c.high[i]+1):
			return fmt.Errorf("INCR %s: got %d, want %d to %d", c.keys[i], n, c.low[i]+1, c.high[i]+1)
		case err == nil:
			c.low[i], c.high[i] = n, c.high[i]+1
		case strings.HasPrefix(err.Error(), "MOVED"):
			return err
		case !strings.HasPrefix(err.Error(), "CLUSTERDOWN"):
			c.high[i]++
		}
	}
	return nil
}

func testRouterLeavesFollowersThatRefuseSessions(t *testing.T, s *proc.Sharded) {
	newRelayed(t, s).findRelay(dialPlain(t, s.Home.Nodes[0])) // an earlier failover may have sent the router to the leader
	g2 := s.Groups["g2"]
	for _, n := range g2.Nodes {
		if n != g2.Leader() {
			n.MustDo("RAFT.NODE", "CONFIG", "SET", "maxclients", 1) // and so 16 routed sessions
			defer n.MustDo("RAFT.NODE", "CONFIG", "SET", "maxclients", 1000)
		}
	}
	for i := range 40 {
		dialPlain(t, s.Home.Nodes[0]).do("INCR {g2}n", fmt.Sprint(i+1))
	}
}

func TestRouterWithAGroupDown(t *testing.T) {
	t.Parallel()
	const wait = 2 * time.Second
	r := startRouted(t, 2, 1, "--leader-wait", wait.String())
	c := dialPlain(t, r.Home.Nodes[0])
	r.Admin("CONFIG", "SET", "cross-slot", "split")
	c.do("SET {home}a 1; SET {g2}a 1", "OK; OK")
	r.Groups["g2"].Nodes[0].Kill()
	c.do("DBSIZE; INCR {home}a; GET {g2}a", "CLUSTERDOWN…; 2; CLUSTERDOWN…")

	// The client will send a refused command again, so no later command for any of its slots may run before it.
	// SLOWLOG RESET ends a batch.
	c.do("GET {g2}a; SLOWLOG RESET; MSET {g2}a 1 {home}b 1; SET {home}b 2", "CLUSTERDOWN…; OK; CLUSTERDOWN…; CLUSTERDOWN…")
	c.do("GET {home}b", "nil")

	// Once the outage is known, no command waits for the group. A stall may delay some rounds, but not most.
	var rounds []time.Duration
	for range 10 {
		start := time.Now()
		c.do("GET {g2}a; GET {home}a", "CLUSTERDOWN…; 2")
		c.do("BLPOP {g2}q 0", "CLUSTERDOWN…")
		rounds = append(rounds, time.Since(start))
	}
	if slices.Sort(rounds); rounds[len(rounds)/2] > wait/2 {
		t.Errorf("the rounds took %v", rounds)
	}
	c.do("FLUSHALL; SET {home}b 1", "…; CLUSTERDOWN…")
}

func testRemovedGroupDoesNotRoute(t *testing.T, s *routed) {
	s.Move(resp.Slot("home"), resp.Slot("home"), "home")
	removed := s.Groups["g2"].Nodes[0]
	dialPlain(t, removed).do("SET {home}a 1", "OK") // keeps the tunnel open
	s.Admin("RAFT.GROUP", "REMOVE", "g2")
	proc.Eventually(t, proc.Timeout, "the node refuses keys", func() error {
		c := dialPlain(t, removed)
		defer c.Close()
		c.send("GET {home}a")
		if got := c.next(); !strings.Contains(got, "was removed") {
			return fmt.Errorf("got %s", got)
		}
		return nil
	})
	reply, err := http.Get(removed.URL("/key/{home}a"))
	proc.Must(t, err)
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("HTTP answers %s", reply.Status)
	}
}

func testRoutedRepliesCountAtTheirGroup(t *testing.T, r *routed) {
	owner, c := r.Groups["g2"].Nodes[0], dialPlain(t, r.Home.Nodes[0])
	c.do("RPUSH {g2}l "+strings.Repeat("v", 1<<20), "1")
	c.send(strings.Repeat("LRANGE {g2}l 0 -1; ", 200) + "PING") // and never reads
	awaitInfo := func(field string, least int) {
		proc.Eventually(t, proc.Timeout, field+" rises", func() error {
			_, rest, _ := strings.Cut(owner.MustDo("RAFT.NODE", "INFO").(string), "\n"+field+":")
			var got int
			if _, err := fmt.Sscan(rest, &got); err != nil || got < least {
				return fmt.Errorf("got %d, %v", got, err)
			}
			return nil
		})
	}
	awaitInfo("mem_clients_normal", 1<<20)
	owner.MustDo("RAFT.NODE", "CONFIG", "SET", "maxmemory-clients", "1mb")
	awaitInfo("evicted_clients", 1)
	owner.MustDo("RAFT.NODE", "CONFIG", "SET", "maxmemory-clients", 0)
}

func TestCountFindsWhatNeedsOneGroup(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", "--follower-mode", "forward").Start().WaitReady(proc.Timeout)
	c := dialPlain(t, n)
	c.do("CONFIG SET cross-slot count", "OK")
	for i, commands := range []string{
		"MULTI; DBSIZE; DISCARD", "MULTI; FLUSHDB; DISCARD", "MULTI; SCRIPT LOAD return; DISCARD", "MULTI; FT.SEARCH i *; DISCARD",
		"DBSIZE; PING; EVAL return(redis.call('keys','*')) 0",
	} {
		c.do(commands, "…; …; …")
		if want := fmt.Sprintf("cross_slot_calls:%d\r", i+1); !strings.Contains(n.MustDo("INFO", "cluster").(string), want) {
			t.Fatalf("after %s, INFO lacks %q", commands, want)
		}
	}
}

func testRoutedScanDoesNotHoldMoves(t *testing.T, r *routed) {
	c := dialPlain(t, r.Home.Nodes[0])
	c.do("SCAN 0", "…")
	r.Admin("RAFT.GROUP", "MOVE", resp.Slot("home"), resp.Slot("home"), "g2")
	proc.Eventually(t, 30*time.Second, "the slot moves", func() error { // a hold would last a minute
		c.do("SCAN 0", "…")
		groups, err := r.Home.Nodes[0].Groups()
		return errors.Join(err, proc.Balanced(groups))
	})
}

// A node that has not bootstrapped yet is at no cluster version, but an upgrade is not what it lacks.
func TestAddOnAFreshNodeNamesCrossSlot(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", "--follower-mode", "forward").Start()
	awaitReply(t, n, "PONG", "PING")
	if _, err := n.Do("RAFT.GROUP", "ADD", "g2", n.Raft); err == nil || !strings.Contains(err.Error(), "CONFIG SET cross-slot") {
		t.Errorf("got %v", err)
	}
}
