//go:build timing

package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Environment variables for TestFailoverTime: failovers per signal and writer count.
const (
	failoversEnv       = "RAFTKV_FAILOVER_ROUNDS"
	failoverWritersEnv = "RAFTKV_FAILOVER_WRITERS"
	killGoal           = time.Second            // from kill -9 of the leader to the next acknowledged write, p95
	termGoal           = 150 * time.Millisecond // from SIGTERM to the next acknowledged write
	// belowTimers is shorter than every timer that detects a dead leader.
	belowTimers = 250 * time.Millisecond
)

// TestFailoverTime measures the write outage after SIGKILL and SIGTERM of the leader.
func TestFailoverTime(t *testing.T) {
	rounds := proc.EnvInt(t, failoversEnv, 5)
	c := proc.StartCluster(t, 3, proc.ShortTimeouts...)
	for _, way := range []struct {
		name string
		sig  syscall.Signal
		goal time.Duration
	}{
		{"kill -9", syscall.SIGKILL, killGoal},
		{"SIGTERM", syscall.SIGTERM, termGoal},
	} {
		var took, gaps []time.Duration
		for range rounds {
			first, gap := signalLeader(t, c, way.sig)
			took, gaps = append(took, first), append(gaps, gap)
		}
		fmt.Printf("%s of the leader to the next acknowledged write, %d times: %s; longest pause of a cluster client: %s\n",
			way.name, rounds, spread(took), spread(gaps))
		if got := percentile(took, 0.95); got > way.goal {
			t.Errorf("%s: p95 %s, want at most %s", way.name, got, way.goal)
		}
		if got := percentile(took, 0.5); got > belowTimers {
			t.Errorf("%s: median %s, want less than %s: followers should detect the process exit", way.name, got, belowTimers)
		}
	}
}

// signalLeader signals the leader and returns the time until another node acknowledges a write, and
// the longest write gap seen by a cluster client. It restarts the node before returning.
func signalLeader(t *testing.T, c *proc.Cluster, sig syscall.Signal) (first, gap time.Duration) {
	t.Helper()
	victim := c.Leader()
	stop, answered := make(chan struct{}), make(chan time.Time, len(c.Nodes))
	var all sync.WaitGroup
	for _, n := range c.Nodes {
		if n != victim {
			all.Go(func() { probe(n, stop, answered) })
		}
	}
	client := c.DefaultClient()
	if sig == syscall.SIGKILL {
		client = fastReloadClient(t, c).(*redis.ClusterClient)
	}
	a := &audit{}
	for w := range proc.EnvInt(t, failoverWritersEnv, 1) {
		all.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				key := fmt.Sprintf("f%d:%d", w, i%1000)
				if err := client.Set(ctx, key, key, 0).Err(); err != nil {
					if sig == syscall.SIGTERM {
						t.Errorf("SET %s: %v", key, err)
					}
					continue
				}
				a.ack(key)
			}
		})
	}
	a.waitProgress(t, 100)
	a.mu.Lock()
	a.longest, a.last = 0, time.Now() // exclude connection setup
	a.mu.Unlock()
	began := time.Now()
	exited := victim.Signal(sig)
	select {
	case at := <-answered:
		first = at.Sub(began)
	case <-time.After(proc.Timeout):
		t.Errorf("no write acknowledged %s after signal %d to the leader", proc.Timeout, sig)
	}
	a.waitProgress(t, 100)
	<-exited
	a.waitProgress(t, 100)
	close(stop)
	all.Wait()
	victim.Kill()
	victim.Start()
	c.WaitCaughtUp(victim)
	c.WaitVoters(len(c.Nodes))
	return first, a.longest
}

// An unresponsive voter must not delay a leader's graceful shutdown: writes continue while the
// leader picks a successor.
func TestTermWithUnresponsiveFollower(t *testing.T) {
	const limit = 500 * time.Millisecond // a node waits one second for that voter
	c := proc.StartCluster(t, 3, proc.ShortTimeouts...)
	leader := c.Leader()
	var others []*proc.Node
	for _, n := range c.Nodes {
		if n != leader {
			others = append(others, n)
		}
	}
	next, silent := others[0], others[1]
	a, stop, answered := &audit{}, make(chan struct{}), make(chan time.Time, 1)
	var all sync.WaitGroup
	all.Go(func() { a.write(c.DefaultClient(), 0, stop) })
	a.waitProgress(t, 100)
	silent.Signal(syscall.SIGSTOP)
	defer silent.Signal(syscall.SIGCONT)
	a.waitProgress(t, 100)
	a.mu.Lock()
	a.longest = 0
	a.mu.Unlock()
	all.Go(func() { probe(next, stop, answered) })
	leader.Signal(syscall.SIGTERM)
	select {
	case <-answered:
	case <-time.After(proc.Timeout):
		t.Error("the other node is not the leader")
	}
	a.waitProgress(t, 10)
	a.mu.Lock()
	if a.longest > limit {
		t.Errorf("no write was acknowledged for %s", a.longest)
	}
	a.mu.Unlock()
	silent.Signal(syscall.SIGCONT) // needed for a quorum once the old leader exits
	close(stop)
	all.Wait()
	for _, key := range a.stale {
		t.Errorf("%s was acknowledged, but a later read missed it", key)
	}
}

// probe writes to a follower until a write is acknowledged, and sends that time on answered.
func probe(n *proc.Node, stop <-chan struct{}, answered chan<- time.Time) {
	client := redis.NewClient(&redis.Options{Addr: n.RESP, MaxRetries: -1, DisableIdentity: true, DialTimeout: time.Second, ReadTimeout: 30 * time.Second})
	defer client.Close()
	for i := 0; ; i++ {
		if client.Set(ctx, "probe:"+n.ID, strconv.Itoa(i), 0).Err() == nil {
			answered <- time.Now()
			return
		}
		select {
		case <-stop:
			return
		case <-time.After(2 * time.Millisecond):
		}
	}
}

// spread formats the median, p95 and maximum.
func spread(ds []time.Duration) string {
	return fmt.Sprintf("median %s, p95 %s, max %s", percentile(ds, 0.5).Round(100*time.Microsecond),
		percentile(ds, 0.95).Round(100*time.Microsecond), percentile(ds, 1).Round(100*time.Microsecond))
}

// percentile returns the nearest-rank percentile for the fraction part.
func percentile(ds []time.Duration, part float64) time.Duration {
	sorted := slices.Sorted(slices.Values(ds))
	at := int(part*float64(len(sorted))+0.999999) - 1
	return sorted[max(0, min(at, len(sorted)-1))]
}
