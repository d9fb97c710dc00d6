//go:build integration

package imports

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/support/realredis"
)

func TestFilesOfEveryServer(t *testing.T) {
	t.Parallel()
	n := node(t)
	for i, ref := range realredis.Sampled {
		source := ref.Listen(t, "--appendonly", "yes", "--appendfsync", "always", "--aof-use-rdb-preamble", []string{"yes", "no"}[i%2])
		old := client(t, source.Addr, 0)
		fill(t, old, ref.Name)
		_, noFunctions := try(old, library)
		do(t, old, "SET prolonged 1 PX 2000", "BGREWRITEAOF")
		deadline := time.Now().Add(2 * time.Second)
		awaitReply(t, old, "INFO persistence", "aof_rewrite_in_progress:0")
		do(t, old, "PERSIST prolonged")
		fill(t, client(t, source.Addr, 5), "later")
		start(t, n, "--flush", saved(t, origin{source.Addr, source.Dir})).wantExit(0, "Loaded")
		wantSameKeys(t, n, source.Addr)
		if ref == realredis.Former {
			time.Sleep(time.Until(deadline)) // let the key's original deadline pass
		}
		start(t, n, source.Dir).wantExit(1, "--flush")
		start(t, nil, "--dry-run", source.Dir).wantExit(0, "Nothing was changed", "commands")
		start(t, n, "--flush", source.Dir).wantExit(0, "Loaded")
		wantSameKeys(t, n, source.Addr)
		if _, err := try(client(t, n.RESP, 0), "FCALL seven 0"); (err == nil) != (noFunctions == nil) {
			t.Errorf("%s: FCALL: %v", ref.Name, err)
		}
		source.Stop()
	}
}
