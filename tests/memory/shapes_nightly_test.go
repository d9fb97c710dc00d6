//go:build integration && nightly

package memory

import (
	"testing"

	"github.com/raftkv/raftkv/tests/cluster/proc"
)

// Loading sorts a sorted set by score, which takes temporary memory for each member.
func TestOneSortedSetLoads(t *testing.T) {
	const limit = 512 * mib
	n := limitedNode(t, "node1", limit, "--network", "wan").Start().WaitReady(proc.Timeout)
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
	for _, policy := range []string{"allkeys-lru", "allkeys-random"} {
		t.Run(policy, func(t *testing.T) {
			const limit = 256 * mib
			n := limitedNode(t, "node1", limit, "--network", "wan", "--maxmemory-policy", policy).Start().WaitReady(proc.Timeout)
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
