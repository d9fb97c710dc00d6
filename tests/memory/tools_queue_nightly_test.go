//go:build integration && nightly

package memory

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// verifyQueues checks every element of the list and the stream, and the stream's group.
func (r *toolRun) verifyQueues(n *proc.Node) {
	r.t.Helper()
	const batch = 200
	ctx, d, c := r.t.Context(), r.data, newLoad(r.t, n).client
	for first := 0; first < d.keys; first += batch {
		want := min(batch, d.keys-first)
		elements, listErr := c.LRange(ctx, "list", int64(first), int64(first+batch-1)).Result()
		entries, streamErr := c.XRangeN(ctx, "stream", fmt.Sprint(first+1), "+", batch).Result()
		if len(elements) != want || len(entries) != want {
			r.t.Fatalf("at %d: got %d elements (%v) and %d entries (%v)", first, len(elements), listErr, len(entries), streamErr)
		}
		for i := range want {
			if elements[i] != d.value(first+i, 0) || entries[i].Values["f"] != d.value(first+i, 1) {
				r.t.Fatalf("element %d differs", first+i)
			}
		}
	}
	if pending, err := c.XPending(ctx, "stream", "group").Result(); err != nil || pending.Count != 3 {
		r.t.Errorf("got the pending entries %+v, %v", pending, err)
	}
	if keys, err := c.Keys(ctx, "*").Result(); err != nil || len(keys) != 2 || c.TTL(ctx, "list").Val() != -1 {
		r.t.Errorf("got the keys %q, %v", keys, err)
	}
}

// The list and the stream each exceed the memory.
func TestToolsOnQueuesLargerThanMemory(t *testing.T) {
	t.Parallel()
	r, file := newToolRun(t), filepath.Join(t.TempDir(), "backup.rdb")
	source := r.node("source", "--data-tiering", "yes").Start().WaitReady(proc.Timeout)
	r.data.load, r.data.keys = newLoad(t, source), r.data.keys*3/4
	d, ignore := r.data, func(redis.Cmder, int) {}
	d.each(func(pipe redis.Pipeliner, i int) { pipe.RPush(t.Context(), "list", d.value(i, 0)) }, ignore)
	d.each(func(pipe redis.Pipeliner, i int) { pipe.Do(t.Context(), "XADD", "stream", i+1, "f", d.value(i, 1)) }, ignore)
	source.MustDo("XGROUP", "CREATE", "stream", "group", "0")
	source.MustDo("XREADGROUP", "GROUP", "group", "worker", "COUNT", 3, "STREAMS", "stream", ">")
	r.run("2 keys", "backup", file, "--node", source.RESP)
	r.discard(source)

	n := r.node("restored", "--data-tiering", "yes")
	r.run("Loaded 2 keys", "restore", file, "--node-id", n.ID, "--data-dir", n.Dir)
	r.rollBack(n.Start().WaitReady(longTimeout))
	r.verifyQueues(n.Start().WaitReady(longTimeout))
	r.discard(n)

	n = r.node("target", "--data-tiering", "yes").Start().WaitReady(proc.Timeout)
	r.run("Loaded 2 keys", "import", file, "--node", n.RESP)
	r.verifyQueues(n)
}
