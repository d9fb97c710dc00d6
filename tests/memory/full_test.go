//go:build integration

package memory

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Without maxmemory, the voter with the smallest limit makes the whole cluster reject writes that
// need memory, until keys are deleted.
func TestFullWithoutMaxMemory(t *testing.T) {
	t.Parallel()
	const smallLimit = 144 * mib
	node := func(id string, limit int64) *proc.Node {
		return limitedNode(t, id, limit, "--follower-mode", "forward")
	}
	c := proc.StartClusterOf(t, node("node1", 2*smallLimit), node("node2", 2*smallLimit), node("small", smallLimit))
	leader, forwarder, small := c.Leader(), c.Node("node2"), c.Node("small")
	l := newLoad(t, forwarder)
	// Fill until every kind of write is rejected, on the leader and through a follower.
	proc.Eventually(t, 5*proc.Timeout, "a full cluster", func() error {
		err := l.addKeys(t.Context())
		for ; err == nil; err = l.addKeys(t.Context()) {
			takePeak(t, small)
		}
		if !isOOM(err) {
			t.Fatal(err)
		}
		return errors.Join(rejectsWrites(leader), rejectsWrites(forwarder), reportsShortage(t, leader))
	})
	if data := memoryField(t, leader, "used_memory_dataset"); data < smallLimit/4 {
		t.Errorf("full at %d MiB of data, under a limit of %d MiB", data/mib, smallLimit/mib)
	}
	if got := fmt.Sprint(leader.MustDo("CONFIG", "GET", "maxmemory")); got != "map[maxmemory:0]" {
		t.Errorf("CONFIG GET maxmemory = %s, want 0", got)
	}
	forwarder.MustDo("GET", "key:1")

	del := []any{"DEL"}
	for i := 0; i < l.keys; i += 10 {
		del = append(del, fmt.Sprint("key:", i))
	}
	forwarder.MustDo(del...)
	proc.Eventually(t, proc.Timeout, "writes after the deletes", func() error { return l.addKeys(t.Context()) })
	for _, n := range c.Nodes {
		takePeak(t, n)
	}
	c.WantSameState()
}

func rejectsWrites(n *proc.Node) error {
	for _, args := range [][]any{{"SET", "probe", "v"}, {"EVAL", "return redis.call('SET', KEYS[1], 'v')", 1, "probe"}} {
		if _, err := n.Do(args...); !isOOM(err) {
			return fmt.Errorf("%s: %v: got %v, want OOM", n.ID, args, err)
		}
	}
	return nil
}

func reportsShortage(t *testing.T, n *proc.Node) error {
	if memoryField(t, n, "memory_short") != 1 {
		return errors.New("INFO does not show memory_short")
	}
	if log, _ := os.ReadFile(n.LogPath); !strings.Contains(string(log), "a member is short of memory") {
		return errors.New("the log has no warning")
	}
	res, err := http.Get(n.URL("/metrics"))
	proc.Must(t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	proc.Must(t, err)
	for _, want := range []string{"raftkv_memory_capacity_bytes", `code="maxmemory",member="small"`} {
		if !strings.Contains(string(text), want) {
			return fmt.Errorf("the metrics lack %s", want)
		}
	}
	return nil
}

// Applications divide used_memory by maxmemory to tell how full the store is.
func TestUsedMemoryExcludesGarbage(t *testing.T) {
	t.Parallel()
	n := proc.NewNode(t, "node1", "--maxmemory", "64mb").Start().WaitReady(proc.Timeout)
	const keys = 27
	for i := range 2 * keys {
		n.MustDo("SET", i%keys, make([]byte, mib))
	}
	if used := memoryField(t, n, "used_memory"); used/mib != keys || memoryField(t, n, "used_memory_rss") <= used {
		t.Errorf("with %d MiB of data, used_memory is %d MiB", keys, used/mib)
	}
}
