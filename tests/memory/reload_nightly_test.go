//go:build nightly

package memory

import (
	"fmt"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Copies share memory until they are loaded from a snapshot, so they must count in full.
func TestAcceptedCopiesLoad(t *testing.T) {
	t.Parallel()
	const limit = 400 * mib
	for _, tt := range []struct {
		name, create         string
		pipelines, pipelined int
	}{
		{"hash", "for i = 1, 20000 do redis.call('HSET', 'source', i, string.rep('x', 1000)) end", 50, 1},
		{"string that is rounded up by a quarter", "redis.call('SETRANGE', 'source', 32768, 'x')", 20, 1000},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			n := limitedNode(t, "node1", limit).Start().WaitReady(proc.Timeout)
			n.MustDo("EVAL", tt.create+" return 1", 0)
			l := newLoad(t, n)
			for i := range tt.pipelines {
				pipe := l.client.Pipeline()
				for j := range tt.pipelined {
					pipe.Do(t.Context(), "COPY", "source", fmt.Sprint(i, ":", j))
				}
				rejected := l.rejected.Load()
				if proc.Must(t, l.exec(t.Context(), pipe)); l.rejected.Load() > rejected {
					n.MustDo("MEMORY", "PURGE") // shows the node how little heap the copies take
				}
			}
			if data := memoryField(t, n, "used_memory_dataset"); data < limit/2 || data > limit {
				t.Fatalf("%d MiB of copies were accepted under a limit of %d MiB", data/mib, limit/mib)
			}
			reload(t, n, limit)
		})
	}
}

// reload restarts a node from a new snapshot.
func reload(t *testing.T, n *proc.Node, limit int64) {
	t.Helper()
	proc.Must(t, newLoad(t, n).client.Do(t.Context(), "RAFT.SNAPSHOT").Err())
	want := memoryField(t, n, "used_memory_dataset")
	n.Kill()
	n.Start().WaitReady(5 * proc.Timeout)
	if got := memoryField(t, n, "used_memory_dataset"); got != want {
		t.Errorf("got %d bytes after the restart, want %d", got, want)
	}
	t.Logf("loaded %d MiB with a peak of %d of %d MiB", want/mib, takePeak(t, n)/mib, limit/mib)
}
