//go:build integration && nightly

package memory

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

const searchLimit = 256 * mib

// A searchNode is a node under searchLimit, with a client that waits for long scripts.
type searchNode struct {
	*proc.Node
	t       *testing.T
	patient *redis.Client
	peak    int64
}

func startSearchNode(t *testing.T, flags ...string) *searchNode {
	n := &searchNode{Node: limitedNode(t, "node1", searchLimit, flags...).Start().WaitReady(proc.Timeout), t: t}
	proc.Eventually(t, proc.Timeout, "the first write, which bootstraps the cluster", func() error {
		_, err := n.Do("DEL", "none")
		return err
	})
	n.patient = redis.NewClient(&redis.Options{Addr: n.RESP, Protocol: 2, ReadTimeout: -1, MaxRetries: -1})
	t.Cleanup(func() { n.patient.Close() })
	return n
}

// write runs a command, and reports whether there was memory for it.
func (n *searchNode) write(args ...any) bool {
	n.t.Helper()
	err := n.patient.Do(n.t.Context(), args...).Err()
	if text := fmt.Sprint(err); err != nil && !strings.Contains(text, "OOM") && !strings.Contains(text, "memory") {
		n.t.Fatalf("%.60v: %v", args[0], err)
	}
	return err == nil
}

// count returns the number of documents in an index, once it is built.
func (n *searchNode) count(index string) int64 {
	n.t.Helper()
	for {
		reply, err := n.patient.Do(n.t.Context(), "FT.SEARCH", index, "*", "LIMIT", 0, 0).Slice()
		if err == nil {
			return reply[0].(int64)
		}
		if !strings.HasPrefix(err.Error(), "TRYAGAIN") {
			n.t.Fatalf("%s: %v", index, err)
		}
	}
}

// check fails the test if the node has died, exceeded its limit by much, or discarded an index.
func (n *searchNode) check() {
	n.t.Helper()
	if n.peak = max(n.peak, takePeak(n.t, n.Node)); n.peak > searchLimit*5/4 { // the kernel may not enforce the limit
		n.t.Fatalf("the peak is %d MiB", n.peak/mib)
	}
	if log, _ := os.ReadFile(n.LogPath); strings.Contains(string(log), "a search index has failed") {
		n.t.Fatal("an index was discarded")
	}
}

func (n *searchNode) restart() {
	n.t.Helper()
	n.check()
	n.Kill()
	n.Start().WaitReady(5 * proc.Timeout)
}

// writeWhileBuilding sends writes until no index is being built.
func (n *searchNode) writeWhileBuilding(write func()) {
	for write(); infoField(n.t, n.Node, "search", "search_indexes_building") > 0; {
		write()
	}
}

func TestManyIndexesOnOnePrefix(t *testing.T) {
	t.Parallel()
	const indexes, keys = 20, 100_000
	n := startSearchNode(t, "--maxmemory", "100mb")
	for i := range indexes {
		n.MustDo("FT.CREATE", i, "PREFIX", 1, "page:", "FILTER", fmt.Sprintf(`@tenant=="t%d"`, i), "SCHEMA", "tenant", "TAG")
	}
	const script = "for i = 1, ARGV[1] do redis.call('HSET', string.format('page:%s%07d', ARGV[3], i), 'tenant', 't' .. i % ARGV[2]) end return 1"
	if !n.write("EVAL", script, 0, keys, indexes, strings.Repeat("x", 178)) {
		t.Fatal("the script got OOM")
	}
	for range 2 {
		for i := range indexes {
			if got := n.count(fmt.Sprint(i)); got != keys/indexes {
				t.Fatalf("index %d has %d documents, want %d", i, got, keys/indexes)
			}
		}
		n.restart()
	}
	t.Logf("peak %d MiB", n.peak/mib)
}

func TestDataDoesNotTakeTheRoomOfARebuild(t *testing.T) {
	t.Parallel()
	const documents = 22_000
	for _, rebuild := range [][]any{{"FT.ALTER", "i", "SCHEMA", "ADD", "n", "NUMERIC"}, {"FT.SYNUPDATE", "i", "g", "a", "b"}, {"restart"}} {
		t.Run(rebuild[0].(string), func(t *testing.T) {
			t.Parallel()
			n := startSearchNode(t)
			n.MustDo("FT.CREATE", "i", "PREFIX", 1, "d:", "SCHEMA", "t", "TAG")
			const script = `for i = ARGV[1], ARGV[1] + 999 do local tags = {}
				for j = 1, 10 do tags[j] = string.format('%s%06d%d', ARGV[2], i, j) end
				redis.call('HSET', 'd:' .. i, 't', table.concat(tags, ',')) end return 1`
			for from := 0; from < documents; from += 1000 {
				n.MustDo("EVAL", script, 0, from, strings.Repeat("x", 192))
			}
			if n.count("i"); rebuild[0] == "restart" {
				n.restart()
			} else {
				n.MustDo(rebuild...)
			}
			filler := 0
			n.writeWhileBuilding(func() {
				filler++
				n.write("SETRANGE", filler, 8*mib, "x")
			})
			if got := n.count("i"); got != documents {
				t.Errorf("found %d documents, want %d", got, documents)
			}
			n.check()
		})
	}
}

func TestCursorOverAllDocuments(t *testing.T) {
	t.Parallel()
	n := startSearchNode(t)
	n.MustDo("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
	for from := 0; from < 21_000; from += 1000 {
		n.MustDo("EVAL", "for i = ARGV[1], ARGV[1] + 999 do redis.call('HSET', i, 'n', i, 'text', ARGV[2]) end return 1", 0, from, strings.Repeat("x", 2000))
	}
	proc.Must(t, n.patient.Do(t.Context(), "FT.AGGREGATE", "i", "*", "LOAD", "*", "WITHCURSOR", "COUNT", 100).Err())
	n.check()
}

// A thousand tenants fill a node with large scripts. It then goes through restarts, FT.ALTER and more scripts.
func TestThousandIndexesOnAFullNode(t *testing.T) {
	t.Parallel()
	const tenants, rounds = 1000, 3
	n, start := startSearchNode(t), time.Now()
	for i := range tenants {
		n.MustDo("FT.CREATE", i, "PREFIX", 1, fmt.Sprintf("t%d:", i), "SCHEMA", "tag", "TAG", "n", "NUMERIC")
	}
	const script = `for d = ARGV[1], ARGV[2] - 1 do for t = 0, 999 do
		redis.call('HSET', 't' .. t .. ':' .. d .. ARGV[3], 'tag', 'a' .. d .. ',b' .. d, 'n', d + ARGV[4], 'extra', 1) end end return 1`
	documents, padding := 0, strings.Repeat("x", 100) // of each tenant
	grow := func(by int) bool {
		fits := n.write("EVAL", script, 0, documents, documents+by, padding, 0)
		if fits {
			documents += by
		}
		return fits
	}
	fill := func() {
		for by := 64; by > 0; by /= 2 {
			for grow(by) {
			}
		}
	}
	verify := func(after string) {
		for i := range tenants {
			if got := n.count(fmt.Sprint(i)); got != int64(documents) {
				t.Fatalf("after %s, index %d has %d documents, want %d", after, i, got, documents)
			}
		}
		n.check()
		t.Logf("%3.0f s, after %s: %d documents, %d MiB of data, %d MiB of indexes, peak %d MiB", time.Since(start).Seconds(), after, tenants*documents,
			memoryField(t, n.Node, "used_memory_dataset")/mib, infoField(t, n.Node, "search", "search_used_memory_indexes")/mib, n.peak/mib)
	}
	fill()
	verify("filling")
	for round := range rounds {
		altered := 0
		for i := round; i < tenants; i += rounds {
			if n.write("FT.ALTER", i, "SCHEMA", "ADD", "absent", "TAG") {
				altered++
			}
			if n.write("FT.SYNUPDATE", i, "g", "a", "b"); i%100 == round {
				fill()
			}
		}
		verify(fmt.Sprint(altered, " FT.ALTER"))

		// Deletions are allowed on a full node, and change many names at once.
		const deletion = "for d = 0, ARGV[1] - 1 do for t = 0, 999 do redis.call('HDEL', 't' .. t .. ':' .. d .. ARGV[2], ARGV[3]) end end return 1"
		for by := documents; by > 0 && !n.write("EVAL", deletion, 0, by, padding, []string{"extra", "n", "extra"}[round]); {
			by /= 2
		}
		n.writeWhileBuilding(fill)
		verify("large scripts")

		n.restart()
		n.writeWhileBuilding(fill)
		verify("a restart")
	}
}

// Consecutive scripts leave the indexer few views. If it fell behind, the cache would evict for the backlog, and so add to it.
func TestIndexedCacheKeepsItsSizeUnderScripts(t *testing.T) {
	t.Parallel()
	const batch = 4000
	n := startSearchNode(t, "--maxmemory-policy", "allkeys-lru")
	n.MustDo("FT.CREATE", "i", "PREFIX", 1, "d:", "SCHEMA", "n", "NUMERIC", "g", "TAG")
	const script = "for i = ARGV[1], ARGV[1] + ARGV[2] - 1 do redis.call('HSET', 'd:' .. i, 'n', i, 'g', 'a' .. i, 't', ARGV[3]) end return 1"
	var keys, most int64
	for from := 0; from < 75*batch; from += batch {
		n.write("EVAL", script, 0, from, batch, strings.Repeat("x", 300))
		keys = n.MustDo("DBSIZE").(int64)
		most = max(most, keys)
	}
	if got := n.count("i"); keys < most*2/3 || got != n.MustDo("DBSIZE") {
		t.Errorf("the cache has %d keys after a peak of %d, and its index %d", keys, most, got)
	}
	n.check()
	t.Logf("%d keys after a peak of %d", keys, most)
}

// The data of one script may fit although its indexes do not.
func TestNodeSurvivesAScriptThatOutgrowsItsIndexes(t *testing.T) {
	t.Parallel()
	const tenants, documents = 100, 4000
	n := startSearchNode(t)
	n.MustDo("FT.CREATE", "bystander", "PREFIX", 1, "b:", "SCHEMA", "n", "NUMERIC")
	n.MustDo("HSET", "b:1", "n", 1)
	for i := range tenants {
		n.MustDo("FT.CREATE", i, "PREFIX", 1, fmt.Sprintf("t%d:", i), "SCHEMA", "tag", "TAG", "n", "NUMERIC")
	}
	const script = `for d = 1, ARGV[1] do for t = 0, ARGV[2] - 1 do
		redis.call('HSET', 't' .. t .. ':' .. d .. ARGV[3], 'tag', 'a' .. d .. ',b' .. d, 'n', d) end end return 1`
	written := n.write("EVAL", script, 0, documents, tenants, strings.Repeat("x", 100))
	for range 2 {
		proc.Eventually(t, 10*proc.Timeout, "the indexes are built or have failed", func() error {
			if left := infoField(t, n.Node, "search", "search_indexes_building") + infoField(t, n.Node, "search", "search_pending_keys"); left > 0 {
				return fmt.Errorf("%d builds and keys are left", left)
			}
			return nil
		})
		if got := n.count("bystander"); got != 1 {
			t.Errorf("the other index has %d documents, want 1", got)
		}
		t.Logf("written: %t, peak %d MiB", written, takePeak(t, n.Node)/mib)
		n.Kill()
		n.Start().WaitReady(5 * proc.Timeout)
	}
}
