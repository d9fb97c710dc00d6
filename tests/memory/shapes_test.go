//go:build integration

package memory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/cluster/proc"
	"github.com/raftkv/raftkv/tests/tier"
)

// limitEnv sets the memory limit in TestShapes, in MiB.
const limitEnv = "RAFTKV_TEST_LIMIT_MB"

// A shape returns the command that creates a key.
type shape func(l *load, key string) []any

func smallHash(l *load, key string) []any { return []any{"HSET", key, "a", 1, "b", l.slice(70)} }

func expiringString(l *load, key string) []any { return []any{"SET", key, l.slice(300), "EX", 86400} }

var shapes = []struct {
	name string
	shape
}{
	{"hashes", smallHash},
	{"zsets", func(l *load, key string) []any { return []any{"ZADD", key, 1, "a", 2, l.slice(70)} }},
	{"lists", func(l *load, key string) []any { return []any{"RPUSH", key, "a", l.slice(70), l.slice(70)} }},
	{"streams", func(l *load, key string) []any { return []any{"XADD", key, "*", "a", 1, "b", l.slice(70)} }},
	{"strings", expiringString},
}

// addShape sends one pipeline that creates keys.
func (l *load) addShape(t *testing.T, s shape) {
	t.Helper()
	pipe := l.client.Pipeline()
	for range keysPerFill {
		pipe.Do(t.Context(), s(l, fmt.Sprint("u:", l.keys))...)
		l.keys++
	}
	proc.Must(t, l.exec(t.Context(), pipe))
}

// Whatever the data looks like, a cluster can be filled to the recommended maxmemory and then to its
// memory limit, and can load that data again. No node is killed, and a cache rejects no write.
func TestShapes(t *testing.T) {
	for _, s := range shapes[:tier.Size(1, len(shapes))] {
		for _, mode := range []string{"cache", "store"}[:tier.Size(1, 2)] {
			t.Run(s.name+"/"+mode, func(t *testing.T) {
				r := startShapeRun(t, s.shape, mode == "cache")
				r.phase("maxmemory", r.fill)
				r.leader.MustDo("CONFIG", "SET", "maxmemory", 0)
				r.phase("limit", r.fill)
				r.phase("snapshots", r.snapshotsUnderLoad)
				r.phase("restart", r.restart)
				r.phase("replacement", r.replace)
				if held := r.share("memory_held_data") + r.share("memory_held_data_overhead"); held < 40 {
					t.Errorf("the data takes only %.0f%% of the limit", held)
				}
			})
		}
	}
}

// A shapeRun is a run that writes keys of one shape.
type shapeRun struct {
	*run
	shape shape
	cache bool
}

func startShapeRun(t *testing.T, s shape, cache bool) *shapeRun {
	r := &run{t: t, limit: int64(proc.EnvInt(t, limitEnv, 192)) * mib, network: "wan"}
	r.data = min(r.limit*7/10, (r.limit-128*mib)*4/5)
	r.start()
	if cache {
		r.leader.MustDo("CONFIG", "SET", "maxmemory-policy", "allkeys-lru")
	}
	return &shapeRun{r, s, cache}
}

func (r *shapeRun) write() {
	if r.load.addShape(r.t, r.shape); r.cache && r.load.rejected.Load() > 0 {
		r.t.Fatalf("the cache answers OOM:\n%s", r.leader.MustDo("INFO", "memory"))
	}
}

// fill writes until a store rejects writes because of its data, or a cache has replaced half its keys.
func (r *shapeRun) fill() {
	defer r.awaitFollowers()
	if r.cache {
		before := infoField(r.t, r.leader, "stats", "evicted_keys")
		for infoField(r.t, r.leader, "stats", "evicted_keys")-before <= r.leader.MustDo("DBSIZE").(int64)/2 {
			r.write()
		}
		return
	}
	for range 3 { // a rejection may be due to a snapshot
		for before := r.load.rejected.Load(); r.load.rejected.Load() == before; {
			r.write()
		}
		for _, n := range r.Nodes {
			n.MustDo("MEMORY", "PURGE")
			r.await("the end of a snapshot", func() error {
				if held := memoryField(r.t, n, "memory_held_snapshots"); held > 0 {
					return fmt.Errorf("it holds %d bytes", held)
				}
				return nil
			})
		}
	}
}

func (r *shapeRun) snapshotsUnderLoad() {
	results := r.startSnapshots()
	for len(results) < len(r.Nodes) {
		r.write()
	}
	for range r.Nodes {
		proc.Must(r.t, <-results)
	}
}

// A cache evicts at the memory of its smallest voter, and status names that voter and its data.
func TestCacheWithSmallFollower(t *testing.T) {
	const limit = 160 * mib
	node := func(id string, limit int64) *proc.Node {
		return limitedNode(t, id, limit, "--network", "wan", "--maxmemory", "90mb", "--maxmemory-policy", "allkeys-lru")
	}
	c := proc.StartClusterOf(t, node("node1", 4*limit), node("small", limit))
	leader := c.Leader()
	l := newLoad(t, leader)
	proc.Eventually(t, 5*proc.Timeout, "eviction", func() error {
		for range 10 {
			if l.addShape(t, smallHash); l.rejected.Load() > 0 {
				t.Fatal("the cache answers OOM")
			}
		}
		takePeak(t, c.Node("small"))
		if s := statusText(t, leader); !strings.Contains(s, "small is near") || !strings.Contains(s, "of data overhead") || !strings.Contains(s, "is evicting") {
			return fmt.Errorf("the status is %s", s)
		}
		return nil
	})
}
