//go:build integration

package imports

import (
	"bytes"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/realredis"
)

// pausedCutOver runs a SCAN cutover and pauses it once the fence is set and the final pass starts.
// resume continues it.
func pausedCutOver(t *testing.T, source string, n *proc.Node) (c *command, url string, resume func()) {
	reached, release := make(chan struct{}), make(chan struct{})
	resume = sync.OnceFunc(func() { close(release) })
	t.Cleanup(resume)
	url = "redis://" + newTrap(t, source, "SCAN", func() {
		close(reached)
		<-release
	})
	c = start(t, n, "--scan", "--cut-over", url)
	select {
	case <-reached:
	case <-c.done:
		t.Fatal("import exited without a SCAN")
	}
	return c, url, resume
}

func TestOvertakenCutOverLeavesTheFence(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t), node(t)
	old := client(t, source.Addr, 0)
	do(t, old, "SET k v")
	first, url, resume := pausedCutOver(t, source.Addr, n)
	start(t, n, "--scan", "--cut-over", url).wantExit(0, "Cut over")
	resume()
	first.wantExit(1)
	wantError(t, old, "SET late 1", "NOREPLICAS")
	if strings.Contains(first.output(), "the cluster refuses writes") {
		t.Error("import reports that the cluster refuses writes")
	}
}

func TestCutOverSeesThatItsFenceIsGone(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t), node(t)
	old := client(t, source.Addr, 0)
	do(t, old, "SET k v")
	run, _, resume := pausedCutOver(t, source.Addr, n)
	do(t, old, "CONFIG SET min-replicas-to-write 0", "SET k w")
	resume()
	run.wantExit(1, "accepts writes again")
	wantError(t, client(t, n.RESP, 0), "SET k here", "READONLY")
}

func TestFenceIsUndoneAfterItsConnectionBreaks(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t), node(t)
	old := client(t, source.Addr, 0)
	do(t, old, "SET k v")
	run, _, resume := pausedCutOver(t, source.Addr, n)
	do(t, old, "CLIENT KILL TYPE normal")
	resume()
	run.wantExit(1)
	do(t, old, "SET k w")
}

func TestCutOverReportsOtherImportBlockingWrites(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t), node(t)
	do(t, client(t, source.Addr, 0), "SET k v")
	run, _, resume := pausedCutOver(t, source.Addr, n)
	do(t, client(t, n.RESP, 0), "RAFT.IMPORT OPEN other owner EXCLUSIVE")
	resume()
	run.wantExit(1, `"other"`)
}

// newTrap returns the address of a relay that calls spring before it first forwards word.
func newTrap(t *testing.T, to, word string, spring func()) string {
	var sprung atomic.Bool
	r := newRelay(t, to)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sees = func(b []byte) {
		if bytes.Contains(b, []byte(word)) && !sprung.Swap(true) {
			spring()
		}
	}
	return r.addr
}
