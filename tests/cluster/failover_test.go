package cluster

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Environment variables for TestKillUnderLoad: kill count, victim seed and writer count.
const (
	roundsEnv  = "RAFTKV_KILL_ROUNDS"
	seedEnv    = "RAFTKV_KILL_SEED"
	writersEnv = "RAFTKV_KILL_WRITERS"
)

// audit records what the writers observed.
type audit struct {
	mu      sync.Mutex
	acked   []string      // keys whose write was acknowledged; guarded by mu
	stale   []string      // keys missing immediately after their write; guarded by mu
	last    time.Time     // time of the last acknowledgement; guarded by mu
	longest time.Duration // longest gap between acknowledgements; guarded by mu
	refused atomic.Int64  // failed writes, whose outcome is unknown
}

func (a *audit) ack(key string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	a.longest = max(a.longest, now.Sub(a.last))
	a.last = now
	a.acked = append(a.acked, key)
}

func (a *audit) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.acked)
}

// write sets unique keys until stop is closed, and reads back each acknowledged key.
func (a *audit) write(client redis.UniversalClient, writer int, stop <-chan struct{}) {
	for i := 0; ; i++ {
		select {
		case <-stop:
			return
		default:
		}
		key := fmt.Sprintf("w%d:%d", writer, i)
		if err := client.Set(ctx, key, key, 0).Err(); err != nil {
			a.refused.Add(1)
			continue
		}
		a.ack(key)
		if got, err := client.Get(ctx, key).Result(); err == redis.Nil || err == nil && got != key {
			a.mu.Lock()
			a.stale = append(a.stale, key)
			a.mu.Unlock()
		}
	}
}

// Random nodes are killed with kill -9 while clients write. At the end every node must have
// every acknowledged write.
func TestKillUnderLoad(t *testing.T) {
	t.Parallel()
	rounds := proc.EnvInt(t, roundsEnv, tier.Size(2, 5))
	start := time.Now()
	seed := uint64(proc.EnvInt(t, seedEnv, 1))
	t.Logf("%s=%d", seedEnv, seed)
	rnd := rand.New(rand.NewPCG(seed, 0))

	c := startOnDisk(t)
	a := &audit{last: time.Now()}
	stop := make(chan struct{})
	var writers sync.WaitGroup
	for w := range proc.EnvInt(t, writersEnv, 8) {
		client := fastReloadClient(t, c)
		writers.Go(func() { a.write(client, w, stop) })
	}
	var stopOnce sync.Once
	end := func() { stopOnce.Do(func() { close(stop) }); writers.Wait() }
	defer end()

	for round := range rounds {
		a.waitProgress(t, 100)
		victim := c.Nodes[rnd.IntN(len(c.Nodes))]
		if round == 0 {
			victim = c.Leader() // kill a leader even in a short run
		}
		victim.Kill()
		a.waitProgress(t, 100) // the remaining quorum makes progress
		victim.Start()
		c.WaitCaughtUp(victim)
		if (round+1)%10 == 0 {
			t.Logf("round %d: %d writes", round+1, a.count())
		}
	}
	end()
	t.Logf("%.0f s of it", time.Since(start).Seconds())
	a.report(t, c, rounds)
}

// fastReloadClient returns a client that reloads the topology four times a second, and so finds a new
// leader soon after the election.
func fastReloadClient(t *testing.T, c *proc.Cluster) redis.UniversalClient {
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), ClusterStateReloadInterval: 250 * time.Millisecond, DialerRetries: 1, ReadTimeout: proc.Timeout})
	t.Cleanup(func() { client.Close() })
	return client
}

// waitProgress waits for more additional acknowledged writes.
func (a *audit) waitProgress(t *testing.T, more int) {
	t.Helper()
	want := a.count() + more
	proc.Eventually(t, proc.Timeout, "writes make progress", func() error {
		if got := a.count(); got < want {
			return fmt.Errorf("%d of %d writes", got, want)
		}
		return nil
	})
}

func (a *audit) report(t *testing.T, c *proc.Cluster, rounds int) {
	t.Helper()
	gone := map[string]bool{}
	for _, n := range c.Nodes {
		c.WaitCaughtUp(n)
		for _, key := range n.Lost(a.acked) {
			gone[key] = true
			t.Errorf("%s: acknowledged %s is lost", n.ID, key)
		}
	}
	fmt.Printf("kill -9 under load: %d rounds, %d writes acknowledged, %d refused or unknown, %d lost, longest pause %s\n",
		rounds, len(a.acked), a.refused.Load(), len(gone), a.longest.Round(time.Millisecond))
	for _, key := range a.stale {
		t.Errorf("%s was acknowledged, but a later read missed it", key)
	}
}
