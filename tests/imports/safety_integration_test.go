//go:build integration

package imports

import (
	"fmt"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// If the cluster evicted a hash, the source's next HSET would recreate a part of it.
func TestLiveImportEvictsNothing(t *testing.T) {
	t.Parallel()
	source, n := nodeOrigin(t), node(t, "--maxmemory", "1mb", "--maxmemory-policy", "allkeys-lru")
	old, ours, url := client(t, source.Addr, 0), client(t, n.RESP, 0), "redis://"+source.Addr
	const hashes = 200
	write := func(field, value string) {
		_, err := old.Pipelined(ctx, func(p redis.Pipeliner) error {
			for i := range hashes {
				p.HSet(ctx, fmt.Sprint("h", i), field, value)
			}
			return nil
		})
		proc.Must(t, err)
	}
	run := start(t, n, url).awaitOutput("Following")
	write("first", strings.Repeat("x", 10_000))
	write("second", "v")
	run.wantExit(1, "OOM", "Raise maxmemory")

	do(t, ours, "CONFIG SET maxmemory 0")
	run = start(t, n, url).awaitOutput("Resuming from")
	awaitSameKeys(t, n, source.Addr)
	run.kill()
	do(t, ours, "CONFIG SET maxmemory 1mb")
	start(t, n, "--abort").wantExit(0)
	proc.Eventually(t, timeout, "the policy applies again", func() error {
		if do(t, ours, "SET late 1", "DBSIZE").(int64) >= hashes {
			return redis.Nil
		}
		return nil
	})
}
