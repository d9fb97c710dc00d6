//go:build integration

package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/cluster/proc"
)

// Each node in turn gets SIGTERM and is started again. 50 clients with go-redis' defaults must
// see no error.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	c := startStable(t, 3)
	client := c.Client()
	stop := make(chan struct{})
	var workers sync.WaitGroup
	var done, failed atomic.Int64
	for w := range 50 {
		workers.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				key := fmt.Sprintf("r%d:%d", w, i%100)
				value := strconv.Itoa(i)
				if err := client.Set(ctx, key, value, 0).Err(); err != nil {
					failed.Add(1)
					t.Errorf("SET %s: %v", key, err)
				} else if got, err := client.Get(ctx, key).Result(); err != nil || got != value {
					failed.Add(1)
					t.Errorf("GET %s = %q, %v, want %q", key, got, err, value)
				}
				done.Add(1)
			}
		})
	}
	var stopOnce sync.Once
	end := func() { stopOnce.Do(func() { close(stop) }); workers.Wait() }
	defer end()
	progress := func() {
		t.Helper()
		want := done.Load() + 500
		proc.Eventually(t, proc.Patience, "commands go on", func() error {
			if got := done.Load(); got < want {
				return fmt.Errorf("%d of %d", got, want)
			}
			return nil
		})
	}
	restart := func(n *proc.Node) {
		progress()
		n.Term()
		progress()
		n.Start()
		c.WaitCaughtUp(n)
	}
	for _, n := range c.Nodes {
		restart(n)
	}
	restart(c.Leader()) // at least one of them led
	progress()
	end()
	fmt.Printf("rolling restart: %d commands, %d errors\n", 2*done.Load(), failed.Load())
}

// When the leader is told to end, a voter that does not answer must not delay anybody: writes
// go on while the leader looks for a successor.
func TestTermBesideASilentFollower(t *testing.T) {
	t.Parallel()
	testTermBesideASilentFollower(t, relaxed)
}

func testTermBesideASilentFollower(t *testing.T, lim limits) {
	const limit = 500 * time.Millisecond // a node waits a second for such an answer
	c := proc.StartCluster(t, 3, lim.network())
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
	all.Go(func() { a.write(c.Client(), 0, stop) })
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
	case <-time.After(proc.Patience):
		t.Error("the other node does not lead")
	}
	a.waitProgress(t, 10)
	a.mu.Lock()
	if lim == strict && a.longest > limit {
		t.Errorf("no write was acknowledged for %s", a.longest)
	}
	a.mu.Unlock()
	silent.Signal(syscall.SIGCONT) // or there is no majority once the old leader has ended
	close(stop)
	all.Wait()
	for _, key := range a.stale {
		t.Errorf("%s was acknowledged, and a read after that did not see it", key)
	}
}

// probe writes to one node, which follows at first, until a write is acknowledged, and returns
// when that happened.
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

// A host without enough processor time stands still again and again. The nodes on it must
// still notice that the leader hangs, and elect another one.
func TestLeaderHangsWhileOthersStutter(t *testing.T) {
	t.Parallel()
	testLeaderHangsWhileOthersStutter(t, relaxed)
}

func testLeaderHangsWhileOthersStutter(t *testing.T, lim limits) {
	c := proc.StartCluster(t, 3)
	nodes := leaderFirst(c)
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			for _, sig := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
				for _, n := range nodes[1:] {
					n.Signal(sig)
				}
				time.Sleep(200 * time.Millisecond)
			}
			select {
			case <-done:
				return
			default:
			}
		}
	}()
	nodes[0].Signal(syscall.SIGSTOP)
	defer nodes[0].Signal(syscall.SIGCONT)
	err := proc.Poll(lim.within(15*time.Second), func() error {
		err := nodes[1].Client().Set(ctx, "k", "v", 0).Err()
		if err != nil {
			err = nodes[2].Client().Set(ctx, "k", "v", 0).Err()
		}
		return err
	})
	if err != nil {
		t.Error("no other leads:", err)
	}
	close(done)
	<-ended
}

// leaderFirst returns the nodes once all follow the leader, which comes first.
func leaderFirst(c *proc.Cluster) []*proc.Node {
	leader := c.Leader()
	for _, n := range c.Nodes {
		c.WaitCaughtUp(n)
	}
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *proc.Node) bool { return n == leader })
	return append([]*proc.Node{leader}, others...)
}
