//go:build integration

package disk

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/keys"
)

const (
	catchUpVolume = "size=200m"
	// catchUpCapacity is the cold_disk_capacity of such a volume.
	catchUpCapacity = 125 << 20 / 2
)

// A catchUpCase describes how a node with data tiering comes to load a whole state.
type catchUpCase struct {
	path      func(*catchUp) // begins the transfer
	percent   int            // the data, in percent of cold_disk_capacity
	garbage   bool           // the cold files have as much garbage as compaction leaves
	filler    int            // other files on the node's volume, in percent of cold_disk_capacity
	encrypted bool
	killAt    transferStage // when to kill and restart the node; 0 for never
}

// catchUp is a cluster of three nodes on small volumes, of which node receives the state.
type catchUp struct {
	*volumeCluster
	catchUpCase
	node *proc.Node
	keys int
}

// The volumes of both the node and the leader must hold a copy next to their cold files.
func TestRebuildFitsThreeTimesTheData(t *testing.T) {
	t.Parallel()
	catchUpCase{path: rebuildHealthy, percent: 97, garbage: true}.run(t)
}

func (tc catchUpCase) run(t *testing.T) {
	c := tc.start(t)
	c.put(func(int) bool { return true })
	if tc.garbage {
		c.put(func(i int) bool { return i%15 < 8 })
	}
	c.WaitCaughtUp(c.node)
	c.awaitCold(c.node)
	c.node.MustDo("RAFT.SNAPSHOT")

	tc.path(c)
	c.put(func(i int) bool { return i%10 == 0 })
	c.verifyOn(c.node)
	if c.node.Logged("no space left") == nil {
		t.Errorf("the volume of %s was full", c.node.ID)
	}
	c.crashAndVerify()
	c.verifyOn(c.node)
}

func (tc catchUpCase) start(t *testing.T) *catchUp {
	c := &catchUp{catchUpCase: tc, keys: catchUpCapacity / 100 * tc.percent / valueSize}
	var nodes []*proc.Node
	for i := range 3 {
		nodes = append(nodes, c.newNode(t, fmt.Sprint("node", i+1)))
	}
	c.volumeCluster = &volumeCluster{Cluster: proc.StartClusterOf(t, nodes...), t: t, acked: map[string]string{}}
	c.node = c.Follower()
	c.connect(c.Leader())
	return c
}

func (tc catchUpCase) newNode(t *testing.T, id string) *proc.Node {
	n := proc.NewNode(t, id, "--follower-mode=forward", "--data-tiering", "yes", "--data-tiering-memory", "1mb")
	if tc.encrypted {
		n.Flags = append(n.Flags, keyFlags(t, keys.New(t))...)
	}
	proc.SmallDisk(t, n, catchUpVolume)
	return n
}

// missSnapshot lets the node fall behind the other nodes' logs while half of the keys are overwritten.
func missSnapshot(c *catchUp) {
	c.node.Kill()
	c.outrun()
	c.transfer(nil)
}

// outrun overwrites half of the keys, and compacts the logs of the running nodes.
func (c *catchUp) outrun() {
	c.put(func(i int) bool { return i%2 == 0 })
	for _, n := range c.Nodes {
		if n != c.node {
			c.WaitCaughtUp(n)
			n.MustDo("RAFT.SNAPSHOT")
		}
	}
}

func rebuildHealthy(c *catchUp) { c.transfer(c.rebuild) }

func (c *catchUp) rebuild() error {
	client := redis.NewClient(&redis.Options{Addr: c.node.RESP, MaxRetries: -1, ReadTimeout: proc.Timeout})
	defer client.Close()
	err := client.Do(ctx, "RAFT.REBUILD").Err()
	if _, refused := errors.AsType[redis.Error](err); refused {
		c.t.Logf("RAFT.REBUILD: %v", err)
	}
	if err != nil && strings.Contains(err.Error(), "RAFT.TRANSFER") { // a stall has made the node the leader
		return errors.Join(err, client.Do(ctx, "RAFT.TRANSFER").Err())
	}
	return err
}

// transfer starts or resumes the node, runs request if that is set, and waits until the node has the state.
func (c *catchUp) transfer(request func() error) {
	if c.filler > 0 {
		occupy(c.t, c.node, int64(catchUpCapacity/100*c.filler))
	}
	defer c.watch()()
	if c.node.Running() {
		c.node.Signal(syscall.SIGCONT)
	} else {
		c.node.Start()
	}
	if c.killAt != 0 {
		c.crashDuring(request)
		c.node.Start()
	}
	if request != nil {
		proc.Eventually(c.t, proc.Timeout, "a rebuild", request)
	}
	c.WaitCaughtUp(c.node)
	c.awaitCold(c.node)
}

// crashDuring repeats request, if that is set, and kills the node once the transfer has reached c.killAt.
func (c *catchUp) crashDuring(request func() error) {
	var requests sync.WaitGroup
	defer requests.Wait()
	defer c.node.Kill()
	if request != nil {
		requests.Go(func() {
			for c.node.Running() && request() != nil {
				time.Sleep(50 * time.Millisecond)
			}
		})
	}
	c.awaitStage(c.killAt)
}

// watch writes to the cluster, and samples its capacity and the node's free space. stop checks the results.
func (c *catchUp) watch() (stop func()) {
	var watchers sync.WaitGroup
	done := make(chan struct{})
	every := func(interval time.Duration, sample func()) {
		watchers.Go(func() {
			for {
				select {
				case <-done:
					return
				case <-time.After(interval):
					sample()
				}
			}
		})
	}
	var refused error
	minFree, minCapacity := int64(math.MaxInt64), int64(math.MaxInt64)
	every(2*time.Millisecond, func() {
		var volume syscall.Statfs_t
		if syscall.Statfs(c.node.Dir, &volume) == nil {
			minFree = min(minFree, int64(volume.Bavail)*int64(volume.Bsize))
		}
	})
	every(50*time.Millisecond, func() {
		if capacity, err := memoryInfo(c.client, "memory_capacity"); err == nil {
			minCapacity = min(minCapacity, capacity)
		}
		if err := c.client.Set(ctx, "k0", c.acked["k0"], 0).Err(); isRefusal(err) {
			refused = cmp.Or(refused, err)
		}
	})
	return func() {
		close(done)
		watchers.Wait()
		c.t.Logf("at least %.1f MiB were free", float64(minFree)/(1<<20))
		if minFree < 1<<20 {
			c.t.Errorf("the volume of %s filled up", c.node.ID)
		}
		if minCapacity < catchUpCapacity {
			c.t.Errorf("the cluster's capacity fell to %d, want %d", minCapacity, catchUpCapacity)
		}
		if refused != nil {
			c.t.Errorf("a write was refused: %v", refused)
		}
	}
}

func isRefusal(err error) bool { return isDiskFull(err) || redis.HasErrorPrefix(err, "OOM") }

// A transferStage is a state of the receiver's files.
type transferStage int

const (
	receiving transferStage = iota + 1 // a part of the state is on disk
	stored                             // all of it is the newest snapshot
	loading                            // new cold files are being written
)

// awaitStage waits until the node has reached a stage of the transfer, or a later one.
func (c *catchUp) awaitStage(want transferStage) {
	const large = 10 << 20 // a thin snapshot is far smaller
	anyLarge := func(pattern string) (found bool) {
		names, _ := filepath.Glob(filepath.Join(c.node.Dir, "snapshots", pattern))
		for _, name := range names {
			info, err := os.Stat(name)
			found = found || err == nil && info.Size() > large
		}
		return found
	}
	var receivedAt time.Time // zero until the transfer is seen
	for end := time.Now().Add(proc.Timeout); time.Now().Before(end); time.Sleep(time.Millisecond) {
		var stage transferStage
		switch {
		case anyLarge("*.tmp"):
			stage, receivedAt = receiving, time.Now()
		case anyLarge("*.snap"):
			if stage = stored; c.wroteColdFilesSince(receivedAt) {
				stage = loading
			}
		case !receivedAt.IsZero():
			c.t.Log("the transfer ended between two checks")
			return
		}
		if stage >= want {
			return
		}
	}
	c.t.Fatalf("the transfer did not reach stage %d", want)
}

// wroteColdFilesSince reports whether the node has several cold files, and none that is older than the given time.
func (c *catchUp) wroteColdFilesSince(since time.Time) bool {
	entries, _ := os.ReadDir(filepath.Join(c.node.Dir, "cold"))
	for _, e := range entries {
		if info, err := e.Info(); err != nil || info.ModTime().Before(since) {
			return false
		}
	}
	return len(entries) > 2
}

// put writes the selected keys. The data stays within the capacity, so OOM fails the test.
func (c *catchUp) put(selected func(key int) bool) {
	c.t.Helper()
	for i := range c.keys {
		if !selected(i) {
			continue
		}
		proc.Eventually(c.t, proc.Timeout, fmt.Sprint("a write of key ", i), func() error {
			err := c.set(i)
			if redis.HasErrorPrefix(err, "OOM") {
				c.t.Fatalf("key %d: %v", i, err)
			}
			return err
		})
	}
}

// awaitCold waits until n keeps little more in memory than its budget.
func (c *catchUp) awaitCold(n *proc.Node) {
	c.t.Helper()
	proc.Eventually(c.t, proc.Timeout, "cold values on "+n.ID, func() error {
		cold, err := memoryInfo(n.Client(), "cold_keys")
		if err == nil && cold < int64(c.keys)*9/10 {
			return fmt.Errorf("%d of %d keys are cold", cold, c.keys)
		}
		return err
	})
}

// verifyOn compares the state of n with the acknowledged writes.
func (c *catchUp) verifyOn(n *proc.Node) {
	c.t.Helper()
	c.WaitCaughtUp(n)
	reader := n.ReadOnly()
	for key, want := range c.acked {
		if got, err := reader.Get(ctx, key).Result(); got != want {
			c.t.Fatalf("%s has a wrong value for %s: %v", n.ID, key, err)
		}
	}
}

// memoryInfo returns a number from INFO memory.
func memoryInfo(client *redis.Client, field string) (int64, error) {
	info, err := client.Info(ctx, "memory").Result()
	_, rest, found := strings.Cut(info, "\n"+field+":")
	if !found {
		return 0, errors.Join(err, errors.New("INFO lacks "+field))
	}
	value, _, _ := strings.Cut(rest, "\r")
	return strconv.ParseInt(value, 10, 64)
}
