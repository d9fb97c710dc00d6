//go:build integration

package disk

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const valueSize = 100_000

// A volumeCase describes a cluster on small volumes.
type volumeCase struct {
	sizes   []int // one volume per node, in MiB
	store   string
	archive bool // archive to each node's own volume
}

func (v volumeCase) run(t *testing.T, test func(*testing.T, *volumeCluster)) {
	t.Run(fmt.Sprintf("%v,%s,archive=%v", v.sizes, v.store, v.archive), func(t *testing.T) {
		t.Parallel()
		var nodes []*proc.Node
		for i, size := range v.sizes {
			n := proc.NewNode(t, fmt.Sprint("node", i+1), "--follower-mode=forward", "--log-store", v.store)
			proc.SmallDisk(t, n, fmt.Sprintf("size=%dm", size))
			if v.archive {
				n.Flags = append(n.Flags, "--backup-to", filepath.Join(n.Dir, "backups"))
			}
			nodes = append(nodes, n)
		}
		c := &volumeCluster{Cluster: proc.StartClusterOf(t, nodes...), volumeCase: v, t: t, acked: map[string]string{}}
		c.connect(nodes[len(nodes)-1])
		test(t, c)
	})
}

// volumeCluster writes through one node, and remembers what was acknowledged.
type volumeCluster struct {
	*proc.Cluster
	volumeCase
	t      *testing.T
	client *redis.Client
	acked  map[string]string
}

// connect sends all later commands to n.
func (c *volumeCluster) connect(n *proc.Node) {
	client := redis.NewClient(&redis.Options{Addr: n.RESP, MaxRetries: -1, ReadTimeout: proc.Timeout})
	c.t.Cleanup(func() { client.Close() })
	c.client = client
}

// set stores a value that does not compress.
func (c *volumeCluster) set(i int) error {
	key, value := fmt.Sprint("k", i), make([]byte, valueSize)
	rand.Read(value)
	err := c.client.Set(ctx, key, value, 0).Err()
	if err == nil {
		c.acked[key] = string(value)
	}
	return err
}

// overwrite sets 5 MB of keys as fast as the cluster allows.
func (c *volumeCluster) overwrite(writes int) {
	c.t.Helper()
	for i := range writes {
		if err := c.set(i % 50); err != nil {
			c.t.Fatalf("write %d of %d: %v", i, writes, err)
		}
	}
}

// fill adds a key after each pause until a write is refused, and returns the number of keys.
func (c *volumeCluster) fill(pause time.Duration) (keys int) {
	c.t.Helper()
	for ; ; keys++ {
		if err := c.set(keys); isDiskFull(err) {
			return keys
		} else if err != nil {
			c.t.Fatalf("key %d: %v, want MISCONF", keys, err)
		}
		time.Sleep(pause)
	}
}

func isDiskFull(err error) bool { return err != nil && strings.HasPrefix(err.Error(), "MISCONF") }

// awaitDiskFull writes key until n refuses that for lack of space.
func awaitDiskFull(t *testing.T, n *proc.Node, key string) {
	t.Helper()
	proc.Eventually(t, proc.Timeout, "a refused write", func() error {
		if _, err := n.Do("SET", key, "v"); !isDiskFull(err) {
			return fmt.Errorf("got %v, want MISCONF", err)
		}
		return nil
	})
}

// leaveFree fills all but the given bytes of n's volume with a file, and returns its path.
func leaveFree(t *testing.T, n *proc.Node, bytes int64) string {
	t.Helper()
	var volume syscall.Statfs_t
	proc.Must(t, syscall.Statfs(n.Dir, &volume))
	return occupy(t, n, int64(volume.Bavail)*int64(volume.Bsize)-bytes)
}

// occupy takes the given bytes of n's volume with a file, and returns its path.
func occupy(t *testing.T, n *proc.Node, bytes int64) string {
	t.Helper()
	f, err := os.Create(filepath.Join(n.Dir, "filler"))
	proc.Must(t, err)
	defer f.Close()
	proc.Must(t, syscall.Fallocate(int(f.Fd()), 0, 0, bytes))
	return f.Name()
}

func (c *volumeCluster) flush() {
	c.t.Helper()
	proc.Must(c.t, c.client.FlushAll(ctx).Err())
	clear(c.acked)
}

func (c *volumeCluster) awaitWritable() {
	c.t.Helper()
	proc.Eventually(c.t, proc.Timeout, "a write", func() error { return c.set(0) })
}

// crashAndVerify kills and restarts all nodes, and compares the data with what was acknowledged.
func (c *volumeCluster) crashAndVerify() {
	c.t.Helper()
	for _, n := range c.Nodes {
		if !n.Running() {
			c.t.Fatalf("%s exited", n.ID)
		}
		n.Kill()
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	proc.Eventually(c.t, proc.Timeout, "a read", func() error { return c.client.DBSize(ctx).Err() })
	if got, err := c.client.DBSize(ctx).Result(); got != int64(len(c.acked)) {
		c.t.Errorf("%d keys (%v), want %d", got, err, len(c.acked))
	}
	for key, want := range c.acked {
		if got, err := c.client.Get(ctx, key).Result(); got != want {
			c.t.Fatalf("%s lost its value: %v", key, err)
		}
	}
}

// The leader has space, but must stop before its followers have none left for deletes.
func TestFullFollowers(t *testing.T) {
	t.Parallel()
	volumeCase{sizes: []int{1024, 64, 64}, store: "segments"}.run(t, func(t *testing.T, c *volumeCluster) {
		c.fill(0)
		c.flush()
		c.awaitWritable()
	})
}
