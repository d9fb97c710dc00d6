//go:build nightly

package memory

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// TestCacheEvictsForScripts loads scripts that take a fifth of the memory into a full cache, in one pipeline. Evicting small
// values only leaves holes in the heap, which scripts cannot use, so that cache may refuse some.
func TestCacheEvictsForScripts(t *testing.T) {
	t.Parallel()
	const limit, scripts, small, large = 256 * mib, 300, 1000, 64 << 10
	for _, size := range []int{large, small} {
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			t.Parallel()
			n := limitedNode(t, "node1", limit, "--maxmemory-policy", "allkeys-lru").Start().WaitReady(proc.Timeout)
			l := newLoad(t, n)
			for key := 0; infoField(t, n, "stats", "evicted_keys") == 0; {
				pipe := l.client.Pipeline()
				for range mib / size {
					key++
					pipe.Set(t.Context(), strconv.Itoa(key), l.slice(size), 0)
				}
				proc.Must(t, l.exec(t.Context(), pipe))
			}
			pipe, body := l.client.Pipeline(), strings.Repeat("x=redis.call('INCRBY', KEYS[1], x)\n", 750)
			for i := range scripts {
				pipe.ScriptLoad(t.Context(), fmt.Sprintf("local x=%d %s return x", i, body))
			}
			if _, err := pipe.Exec(t.Context()); size == large || !isOOM(err) {
				proc.Must(t, err)
			}
			t.Logf("the peak RSS is %d MiB", takePeak(t, n)/mib)
			n.MustDo("SET", "k", "v")
		})
	}
}
