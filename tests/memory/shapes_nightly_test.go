//go:build integration && nightly

package memory

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A shape returns the command that creates a key.
type shape func(l *load, key string) []any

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

func expiringString(l *load, key string) []any { return []any{"SET", key, l.slice(300), "EX", 86400} }

var shapes = []struct {
	name, mode string
	shape
}{
	{"hashes", "store", smallHash},
	{"zsets", "cache", func(l *load, key string) []any { return []any{"ZADD", key, 1, "a", 2, l.slice(70)} }},
	{"lists", "store", func(l *load, key string) []any { return []any{"RPUSH", key, "a", l.slice(70), l.slice(70)} }},
	{"streams", "store", func(l *load, key string) []any { return []any{"XADD", key, "*", "a", 1, "b", l.slice(70)} }},
	{"strings", "cache", expiringString},
}

// Whatever the data looks like, a cluster can be filled to the recommended maxmemory and then to its
// memory limit, and can load that data again. No node is killed, and a cache rejects no write.
// The modes treat all shapes alike, so a shape runs in both only if limitEnv is set.
func TestShapes(t *testing.T) {
	for _, s := range shapes {
		modes := []string{s.mode}
		if os.Getenv(limitEnv) != "" {
			modes = []string{"cache", "store"}
		}
		for _, mode := range modes {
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
	r := &run{t: t, limit: int64(proc.EnvInt(t, limitEnv, 192)) * mib}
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

// Loading sorts a sorted set by score, which takes temporary memory for each member.
func TestOneSortedSetLoads(t *testing.T) {
	t.Parallel()
	const limit = 512 * mib
	n := limitedNode(t, "node1", limit).Start().WaitReady(proc.Timeout)
	l := newLoad(t, n)
	for member := 0; l.rejected.Load() == 0; {
		args := []any{"ZADD", "z"}
		for range 10_000 {
			args, member = append(args, member, member), member+1
		}
		pipe := l.client.Pipeline()
		pipe.Do(t.Context(), args...)
		if proc.Must(t, l.exec(t.Context(), pipe)); memoryField(t, n, "used_memory_dataset") < limit*3/4 {
			l.rejected.Store(0) // a snapshot is using the memory
		}
	}
	reload(t, n, limit)
}

// Evicted keys leave holes that values of another size cannot use.
func TestCacheChangesShape(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"allkeys-lru", "allkeys-random"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			const limit = 256 * mib
			n := limitedNode(t, "node1", limit, "--maxmemory-policy", policy).Start().WaitReady(proc.Timeout)
			l := newLoad(t, n)
			for infoField(t, n, "stats", "evicted_keys") == 0 && l.rejected.Load() == 0 {
				l.addShape(t, smallHash)
			}
			const size = 5000
			smallest := int64(limit)
			for range 2 * limit / (size * keysPerFill) {
				l.addShape(t, func(l *load, key string) []any { return []any{"SET", key, l.slice(size)} })
				smallest = min(smallest, memoryField(t, n, "used_memory"))
			}
			data := memoryField(t, n, "used_memory")
			t.Logf("data at least %d MiB and finally %d MiB, peak %d MiB", smallest/mib, data/mib, takePeak(t, n)/mib)
			if l.rejected.Load() > 0 || data < limit/3 {
				t.Errorf("%d writes were rejected:\n%s", l.rejected.Load(), n.MustDo("INFO", "memory"))
			}
		})
	}
}

// The log entries that a restarted follower replays are not data, and must not make the cache evict.
func TestFollowerRestartKeepsTheCache(t *testing.T) {
	r := startShapeRun(t, func(l *load, key string) []any { return []any{"SET", key, l.slice(4000)} }, true)
	r.leader.MustDo("CONFIG", "SET", "maxmemory", 0)
	r.fill()
	before := r.leader.MustDo("DBSIZE").(int64)
	r.restart()
	r.write()
	after := r.leader.MustDo("DBSIZE").(int64)
	if t.Logf("%d keys before the restart, %d after", before, after); after < before*9/10 {
		t.Error("the restart has evicted over a tenth of the keys")
	}
}

// A cache evicts at the memory of its smallest voter, and status names that voter and its data.
func TestCacheWithSmallFollower(t *testing.T) {
	t.Parallel()
	const limit = 160 * mib
	node := func(id string, limit int64) *proc.Node {
		return limitedNode(t, id, limit, "--maxmemory", "90mb", "--maxmemory-policy", "allkeys-lru")
	}
	c := proc.StartClusterOf(t, node("node1", 4*limit), node("small", limit))
	leader := c.Leader()
	l := newLoad(t, leader)
	// maxmemory does not count the index of deadlines, so short strings with a TTL have much overhead.
	session := func(l *load, key string) []any { return []any{"SET", key, l.slice(100), "EX", 86400} }
	proc.Eventually(t, 5*proc.Timeout, "eviction", func() error {
		for range 10 {
			if l.addShape(t, session); l.rejected.Load() > 0 {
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

func smallHash(l *load, key string) []any { return []any{"HSET", key, "a", 1, "b", l.slice(70)} }
