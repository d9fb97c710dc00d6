//go:build integration

package imports

import (
	"os"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// A live import from a node copies its keys, follows its writes, and resumes after a broken
// connection and after a restart.
func TestLiveImportFromANode(t *testing.T) {
	t.Parallel()
	source, n := nodeOrigin(t), node(t)
	old, ours, way := client(t, source.Addr, 0), client(t, n.RESP, 0), newRelay(t, source.Addr)
	url := "redis://" + way.addr
	fill(t, old, "file:")
	do(t, old, library)
	do(t, ours, "SET ours 1")

	run := start(t, n, "--flush", url).awaitOutput("Following")
	fill(t, client(t, source.Addr, 3), "stream:")
	way.cut(false)
	do(t, old, "DEL file:number", "MOVE file:list 7", "SWAPDB 3 4")
	awaitSameKeys(t, n, source.Addr)
	wantError(t, ours, "SET early 1", "READONLY")
	run.kill()

	do(t, old, "INCR missed")
	run = start(t, n, url).awaitOutput("Resuming from")
	awaitSameKeys(t, n, source.Addr)
	proc.Must(t, run.cmd.Process.Signal(os.Interrupt))
	run.wantExit(0, "--abort")
	start(t, n, "--abort").wantExit(0, "accepts writes again")
	do(t, ours, "FCALL seven 0", "SET late 1")
}

// An import by SCAN copies all databases, and a later pass removes what the source has deleted.
func TestImportFromANodeByScan(t *testing.T) {
	t.Parallel()
	source, n := nodeOrigin(t), node(t)
	old := client(t, source.Addr, 0)
	fill(t, old, "a:")
	do(t, client(t, source.Addr, 9), "SET b 1")
	run := start(t, n, "--scan", "redis://"+source.Addr).awaitOutput("Pass 1")
	wantSameKeys(t, n, source.Addr)
	do(t, old, "DEL a:list", "SET new 1")
	do(t, client(t, source.Addr, 9), "FLUSHDB")
	awaitSameKeys(t, n, source.Addr)
	proc.Must(t, run.cmd.Process.Signal(os.Interrupt))
	run.wantExit(0, "--abort")
}

// --check reports on a source without changing it.
func TestCheckOfANode(t *testing.T) {
	t.Parallel()
	source := nodeOrigin(t)
	old := client(t, source.Addr, 0)
	do(t, old, "SET a 1", "RPUSH l a", library)
	start(t, nil, "--check", "redis://"+source.Addr).wantExit(1, "with 2 keys", "sampled: 2.", "does not support cut-over", "migration blockers found: 1")
	if got := do(t, old, "DBSIZE"); got != int64(2) {
		t.Errorf("the source has %v keys after the check, want 2", got)
	}
}
