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

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// Each node in turn gets SIGTERM and is restarted. go-redis clients with default options must see no error.
func testRollingRestart(t *testing.T, c *proc.Cluster) {
	client := c.Client()
	stop := make(chan struct{})
	var workers sync.WaitGroup
	var done, failed atomic.Int64
	for w := range tier.Size(10, 50) {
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
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	var stopOnce sync.Once
	end := func() { stopOnce.Do(func() { close(stop) }); workers.Wait() }
	defer end()
	progress := func() {
		t.Helper()
		want := done.Load() + 100
		proc.Eventually(t, proc.Timeout, "commands make progress", func() error {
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
	for _, n := range leaderFirst(c) {
		restart(n)
	}
	progress()
	end()
	fmt.Printf("rolling restart: %d commands, %d errors\n", 2*done.Load(), failed.Load())
}

func testLeaderHangsWhileOthersStutter(t *testing.T, lim limits) {
	c := proc.StartCluster(t, 3, proc.ShortTimeouts...)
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
		t.Error("no new leader:", err)
	}
	close(done)
	<-ended
}

// leaderFirst waits until all nodes agree on the leader and returns them, leader first.
func leaderFirst(c *proc.Cluster) []*proc.Node {
	leader := c.Leader()
	for _, n := range c.Nodes {
		c.WaitCaughtUp(n)
	}
	others := slices.DeleteFunc(slices.Clone(c.Nodes), func(n *proc.Node) bool { return n == leader })
	return append([]*proc.Node{leader}, others...)
}
