//go:build integration

package imports

import (
	"bytes"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/raftkv/raftkv/tests/cluster/proc"
	"github.com/raftkv/raftkv/tests/realredis"
)

// pausedCutOver runs a SCAN cutover and pauses it once the fence is set and the final pass starts.
// resume continues it.
func held(t *testing.T, source string, n *proc.Node) (c *command, url string, goOn func()) {
	reached, release := make(chan struct{}), make(chan struct{})
	goOn = sync.OnceFunc(func() { close(release) })
	t.Cleanup(goOn)
	url = "redis://" + newTrap(t, source, "SCAN", func() {
		close(reached)
		<-release
	})
	c = start(t, n, "--scan", "--cut-over", url)
	select {
	case <-reached:
	case <-c.done:
		t.Fatal("it has ended without a SCAN")
	}
	return c, url, goOn
}

func TestOvertakenCutOverLeavesTheFence(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t), node(t)
	old := client(t, source.Addr, 0)
	do(t, old, "SET k v")
	first, url, goOn := held(t, source.Addr, n)
	start(t, n, "--scan", "--cut-over", url).ends(0, "Cut over")
	goOn()
	first.ends(1)
	refuses(t, old, "SET late 1", "NOREPLICAS")
	if strings.Contains(first.output(), "takes no writes") {
		t.Error("it says that the cluster takes no writes")
	}
}

func TestCutOverSeesThatItsFenceIsGone(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t), node(t)
	old := client(t, source.Addr, 0)
	do(t, old, "SET k v")
	run, _, goOn := held(t, source.Addr, n)
	do(t, old, "CONFIG SET min-replicas-to-write 0", "SET k w")
	goOn()
	run.ends(1, "takes writes again")
	refuses(t, client(t, n.RESP, 0), "SET k here", "READONLY")
}

func TestFenceIsUndoneAfterItsConnectionBreaks(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t), node(t)
	old := client(t, source.Addr, 0)
	do(t, old, "SET k v")
	run, _, goOn := held(t, source.Addr, n)
	do(t, old, "CLIENT KILL TYPE normal")
	goOn()
	run.ends(1)
	do(t, old, "SET k w")
}

func TestCutOverSaysIfAnotherImportKeepsTheClusterShut(t *testing.T) {
	t.Parallel()
	source, n := realredis.Former.Listen(t), node(t)
	do(t, client(t, source.Addr, 0), "SET k v")
	run, _, goOn := held(t, source.Addr, n)
	do(t, client(t, n.RESP, 0), "RAFT.IMPORT OPEN other owner EXCLUSIVE")
	goOn()
	run.ends(1, `"other"`)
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
