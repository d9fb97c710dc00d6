//go:build integration

package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// filler returns the path of the file that fills n's disk.
func filler(n *proc.Node) string { return filepath.Join(n.Dir, "filler") }

// fillDisk fills the disk to the last byte.
func fillDisk(t *testing.T, n *proc.Node) {
	t.Helper()
	f, err := os.Create(filler(n))
	proc.Must(t, err)
	defer f.Close()
	for size := 1 << 20; size > 0; {
		if _, err := f.Write(make([]byte, size)); err == nil {
			continue
		} else if !errors.Is(err, syscall.ENOSPC) {
			t.Fatal(err)
		}
		size /= 4
	}
}

// writers set keys until stopped, and record which writes were acknowledged and when.
type writers struct {
	client *redis.ClusterClient
	stop   context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex
	acked []string
	last  time.Time            // time of the last acknowledgement
	err   error                // last error
	codes map[string]time.Time // last occurrence of each error code
}

func startWriters(t *testing.T, c *proc.Cluster, count int) *writers {
	// A client timeout would hide the error that the node sends.
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs(), ClusterStateReloadInterval: 250 * time.Millisecond, ReadTimeout: proc.Timeout})
	t.Cleanup(func() { client.Close() })
	w := &writers{client: client, codes: map[string]time.Time{}}
	ctx, cancel := context.WithCancel(ctx)
	w.stop = cancel
	for i := range count {
		w.wg.Go(func() {
			for k := 0; ctx.Err() == nil; k++ {
				key := fmt.Sprintf("w%d:%d", i, k)
				err := w.client.Set(ctx, key, key, 0).Err()
				w.mu.Lock()
				if err == nil {
					w.acked, w.last = append(w.acked, key), time.Now()
				} else {
					code, _, _ := strings.Cut(err.Error(), " ")
					w.err, w.codes[code] = err, time.Now()
				}
				w.mu.Unlock()
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	t.Cleanup(w.end)
	return w
}

func (w *writers) end() {
	w.stop()
	w.wg.Wait()
}

// awaitWrite waits until a write sent after the call is acknowledged.
func (w *writers) awaitWrite(t *testing.T, limit time.Duration, when string) {
	t.Helper()
	since := time.Now()
	proc.Eventually(t, limit, "a write "+when, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.last.Before(since) {
			return fmt.Errorf("last error: %v", w.err)
		}
		return nil
	})
	t.Logf("a write %s: acknowledged after %.1f s", when, time.Since(since).Seconds())
}

// awaitError waits until a write fails with the given error code.
func (w *writers) awaitError(t *testing.T, limit time.Duration, word string) {
	t.Helper()
	since := time.Now()
	proc.Eventually(t, limit, "an error "+word, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.codes[word].Before(since) {
			return fmt.Errorf("last error: %v", w.err)
		}
		return nil
	})
	t.Logf("%s after %.1f s", word, time.Since(since).Seconds())
}

// wantStableLeader fails the test if the leader or term changes within d.
func wantStableLeader(t *testing.T, c *proc.Cluster, d time.Duration) {
	t.Helper()
	leader := c.Leader()
	before, err := leader.Status()
	proc.Must(t, err)
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if s, err := leader.Status(); err != nil || s.Role != "leader" || s.Term != before.Term {
			t.Fatalf("leadership flaps: %s was leader of term %d, now %s of %d (%v)", leader.ID, before.Term, s.Role, s.Term, err)
		}
	}
}

func TestFullDisk(t *testing.T) {
	t.Parallel()
	testFullDisk(t, relaxed)
}

func testFullDisk(t *testing.T, lim limits) {
	observe := time.Duration(lim.size(1, 5)) * time.Second
	var nodes []*proc.Node
	for i := range 3 {
		n := proc.NewNode(t, fmt.Sprintf("node%d", i+1), lim.flags("--disk-reserve", "8mb")...)
		proc.SmallDisk(t, n, fmt.Sprint("size=", 64<<20))
		nodes = append(nodes, n)
	}
	c := proc.StartClusterOf(t, nodes...)
	w := startWriters(t, c, 4)
	w.awaitWrite(t, proc.Timeout, "at first")

	old := c.Leader()
	fillDisk(t, old)
	w.awaitWrite(t, lim.within(5*time.Second), "with the leader's disk full")
	proc.Eventually(t, lim.within(5*time.Second), "leadership moves", func() error {
		if now := c.Leader(); now == old {
			return fmt.Errorf("%s is still the leader", now.ID)
		}
		return nil
	})
	wantStableLeader(t, c, observe)

	for _, n := range nodes {
		if n != old {
			fillDisk(t, n)
		}
	}
	w.awaitError(t, lim.within(5*time.Second), "MISCONF")
	wantStableLeader(t, c, observe)
	if err := w.client.Get(ctx, "w0:0").Err(); err != nil {
		t.Errorf("read failed: %v", err)
	}
	for _, n := range nodes {
		if !n.Running() {
			t.Fatalf("%s exited", n.ID)
		}
		proc.Must(t, os.Remove(filler(n)))
	}
	w.awaitWrite(t, lim.within(30*time.Second), "with space again")
	wantStableLeader(t, c, observe)
	w.end()
	c.WaitVoters(3)
	proc.WantKeys(t, nodes, w.acked)
}

// hangingNodes returns three nodes whose disks the test can hang.
func hangingNodes(t *testing.T, flags ...string) (nodes []*proc.Node) {
	t.Helper()
	for i := range 3 {
		n := proc.NewNode(t, fmt.Sprintf("node%d", i+1), flags...)
		n.Binary = proc.BuildFaults(t)
		n.Env = []string{"RAFTKV_FAULT_DISK=" + hangFile(n)}
		nodes = append(nodes, n)
	}
	return nodes
}

func hangFile(n *proc.Node) string { return n.Dir + ".hang" }

// hangDisk blocks all of n's disk writes until freeDisk is called.
func hangDisk(t testing.TB, n *proc.Node) {
	t.Helper()
	proc.Must(t, os.WriteFile(hangFile(n), nil, 0o600))
}

func freeDisk(t testing.TB, n *proc.Node) {
	t.Helper()
	proc.Must(t, os.Remove(hangFile(n)))
}

// A leader with a hung disk still sends heartbeats. It must give up leadership anyway, without
// blocking clients.
func TestHungDisk(t *testing.T) {
	t.Parallel()
	testHungDisk(t, relaxed)
}

func testHungDisk(t *testing.T, lim limits) {
	nodes := hangingNodes(t, lim.flags()...)
	c := proc.StartClusterOf(t, nodes...)
	w := startWriters(t, c, 4)
	w.awaitWrite(t, proc.Timeout, "at first")

	old := c.Leader()
	hangDisk(t, old)
	w.awaitError(t, lim.within(5*time.Second), "UNKNOWN")
	w.awaitWrite(t, lim.within(5*time.Second), "with the leader's disk hanging")
	if now := c.Leader(); now == old {
		t.Errorf("%s is still the leader", now.ID)
	}
	// A client of the old leader finds the new one.
	plain := redis.NewClient(&redis.Options{Addr: old.RESP, MaxRetries: -1, ReadTimeout: lim.within(10 * time.Second)})
	defer plain.Close()
	proc.Eventually(t, lim.within(5*time.Second), "MOVED from the hanging node", func() error {
		if err := plain.Set(ctx, "k", "v", 0).Err(); err == nil || !strings.HasPrefix(err.Error(), "MOVED") {
			return fmt.Errorf("SET there: %v", err)
		}
		return nil
	})
	freeDisk(t, old)
	w.awaitWrite(t, lim.within(5*time.Second), "with the disk back")

	// A follower with a hung disk does not affect the cluster. Its clients are redirected to the
	// leader.
	leader, follower := c.Leader(), without(without(nodes, old), c.Leader())[0]
	hangDisk(t, follower)
	w.awaitWrite(t, lim.within(5*time.Second), "with a follower's disk hanging")
	follower.AwaitLog(t, "disk is not responding")
	if err := follower.Client().Set(ctx, "k", "v", 0).Err(); err == nil || !strings.HasPrefix(err.Error(), "MOVED") {
		t.Errorf("SET at a follower whose disk hangs: %v, want MOVED", err)
	}

	// The follower cannot persist a new term, but must still redirect to the next leader.
	c.WaitCaughtUp(old)
	retry(t, leader, "RAFT.TRANSFER", old.ID)
	proc.Eventually(t, lim.within(10*time.Second), "MOVED to the next leader", func() error {
		if _, err := follower.Do("SET", "k", "w"); err == nil || !strings.HasPrefix(err.Error(), "MOVED") || !strings.HasSuffix(err.Error(), old.RESP) {
			return fmt.Errorf("SET there: %v", err)
		}
		return nil
	})
	freeDisk(t, follower)
	w.end()
	c.WaitVoters(3)
	proc.WantKeys(t, nodes, w.acked)
}
