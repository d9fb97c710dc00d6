//go:build timing

package cluster

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// fullLoadEnv sets the duration of TestLeaderStaysUnderFullLoad, in seconds.
const fullLoadEnv = "RAFTKV_FULL_LOAD_SECONDS"

// leadership returns the current leader and term.
func leadership(t *testing.T, c *proc.Cluster) string {
	t.Helper()
	leader := c.Leader()
	s, err := leader.Status()
	proc.Must(t, err)
	return fmt.Sprintf("%s in term %d", leader.ID, s.Term)
}

// Leadership must be stable with many clients while other processes saturate all CPUs.
func TestLeaderStaysUnderFullLoad(t *testing.T) {
	seconds := proc.EnvInt(t, fullLoadEnv, 10)
	var nodes []*proc.Node
	for i := range 3 {
		dir := inMemory(t) // created first, so that it is removed after the node exits
		n := proc.NewNode(t, fmt.Sprintf("node%d", i+1), proc.ShortTimeouts...)
		n.Dir = cmp.Or(dir, n.Dir)
		nodes = append(nodes, n)
	}
	c := proc.StartClusterOf(t, nodes...)
	before := leadership(t, c)
	for range runtime.NumCPU() {
		loop := exec.Command("sh", "-c", "while :; do :; done")
		proc.Must(t, loop.Start())
		t.Cleanup(func() { loop.Process.Kill(); loop.Wait() })
	}
	const connections, depth = 200, 16
	client := redis.NewClient(&redis.Options{Addr: c.Leader().RESP, MaxRetries: -1, PoolSize: connections, ReadTimeout: proc.Timeout})
	defer client.Close()
	var all sync.WaitGroup
	var done atomic.Int64
	end := time.Now().Add(time.Duration(seconds) * time.Second)
	for w := range connections {
		all.Go(func() {
			for i := 0; time.Now().Before(end); i++ {
				if _, err := client.Pipelined(ctx, func(p redis.Pipeliner) error {
					for k := range depth {
						p.Set(ctx, fmt.Sprintf("%d:%d", w, (i*depth+k)%1000), "0123456789012345678901234567890123456789012345678901234567890123", 0)
					}
					return nil
				}); err != nil {
					t.Error(err)
					return
				}
				done.Add(depth)
			}
		})
	}
	all.Wait()
	fmt.Printf("full load: %d writes in %d s\n", done.Load(), seconds)
	if after := leadership(t, c); after != before {
		t.Errorf("leader is %s, want %s", after, before)
	}
}

// inMemory returns a memory-backed data directory, or "" if none is available. The test is about
// CPU load, but other tests can stall the disk for seconds, which would legitimately depose the
// leader.
func inMemory(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "raftkv-test-")
	if err != nil {
		return ""
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return filepath.Join(dir, "data")
}

// If follower writes take longer than the leader's lease, the leader must keep leadership and
// acknowledge the write.
func TestLeaderStaysWhileDisksAreSlow(t *testing.T) {
	nodes := hangingNodes(t, proc.ShortTimeouts...)
	c := proc.StartClusterOf(t, nodes...)
	leader := c.Leader()
	leader.MustDo("SET", "k", "v")
	before := leadership(t, c)
	for range 3 {
		followers := func(do func(testing.TB, *proc.Node)) {
			for _, n := range nodes {
				if n != leader {
					do(t, n)
				}
			}
		}
		followers(hangDisk)
		wrote := make(chan error, 1)
		began := time.Now()
		go func() {
			_, err := leader.Do("SET", "k", "w")
			wrote <- err
		}()
		time.Sleep(700 * time.Millisecond) // simulated disk latency
		followers(freeDisk)
		if err := <-wrote; err != nil {
			t.Errorf("a write that took %s: %v", time.Since(began), err)
		}
		if took := time.Since(began); took < 600*time.Millisecond {
			t.Errorf("the write took %s: no disk was slow", took)
		}
	}
	if after := leadership(t, c); after != before {
		t.Errorf("leader is %s, want %s", after, before)
	}
}
