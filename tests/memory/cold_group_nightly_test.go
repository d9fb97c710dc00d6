//go:build nightly

package memory

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// coldGroup is a cluster with tiering whose nodes have the same memory limit.
type coldGroup struct {
	t      *testing.T
	nodes  []*proc.Node
	limit  int64
	client *redis.Client
}

func newColdGroup(t *testing.T, nodes int, limit int64) *coldGroup {
	g := &coldGroup{t: t, limit: limit}
	for i := range nodes {
		g.nodes = append(g.nodes, limitedNode(t, fmt.Sprint("node", i+1), limit, "--data-tiering", "yes"))
	}
	g.start()
	return g
}

func (g *coldGroup) start() {
	proc.StartClusterOf(g.t, g.nodes...)
	g.client = redis.NewClient(&redis.Options{Addr: g.nodes[0].RESP, MaxRetries: -1, DisableIdentity: true, ReadTimeout: longTimeout, PoolSize: 500})
	g.t.Cleanup(func() { g.client.Close() })
}

// numbered returns the words of a line with i in place of each #, followed by more.
func numbered(line string, i int, more ...any) (args []any) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(line, "#", fmt.Sprint(i))) {
		args = append(args, word)
	}
	return append(args, more...)
}

// fill sends a command for each key, with a last argument of the given size.
func (g *coldGroup) fill(keys, size int, line string) {
	value, batch := strings.Repeat("v", size), 2*mib/size
	for first := 0; first < keys; first += batch {
		proc.Eventually(g.t, longTimeout, "a write", func() error { return g.send(g.client.Pipeline(), first, min(first+batch, keys), line, value) })
	}
}

// send runs a command for each key in a range, and returns the first error.
func (g *coldGroup) send(pipe redis.Pipeliner, from, to int, line string, more ...any) error {
	for i := from; i < to; i++ {
		pipe.Do(g.t.Context(), numbered(line, i, more...)...)
	}
	_, err := pipe.Exec(g.t.Context())
	return err
}

// check fails if err is set, or if a node has exceeded its limit.
func (g *coldGroup) check(step string, err error) {
	g.t.Helper()
	for _, n := range g.nodes {
		peak := takePeak(g.t, n)
		const slack = 48 * mib // the binary is not charged to the cgroup, and GOMEMLIMIT leaves no margin
		if g.t.Logf("%s: %s had a peak of %d MiB", step, n.ID, peak/mib); peak > g.limit+slack {
			g.t.Errorf("the limit is %d MiB", g.limit/mib)
		}
	}
	if err != nil {
		g.t.Fatalf("%s: %v", step, err)
	}
}

func (g *coldGroup) restart() {
	for _, n := range g.nodes {
		n.Kill()
		n.Start()
	}
	for _, n := range g.nodes {
		n.WaitReady(longTimeout)
	}
	g.leadWithFirst()
}

// leadWithFirst moves leadership to the first node, because the client follows no redirects.
func (g *coldGroup) leadWithFirst() {
	if first := g.nodes[0]; len(g.nodes) > 1 {
		proc.Eventually(g.t, longTimeout, "the first node leads", func() error { return g.client.Do(g.t.Context(), "RAFT.TRANSFER", first.ID).Err() })
	}
}

// sendToLeader is like send, but sends the commands again if leadership has moved. On a busy machine, a slow entry can
// take the leader three times as long as a follower, which then replaces it.
func (g *coldGroup) sendToLeader(pipe redis.Pipeliner, from, to int, line string) (err error) {
	for range 3 {
		if err = g.send(pipe, from, to, line); !redis.HasErrorPrefix(err, "MOVED") {
			break
		}
		g.t.Logf("%s: %v", line, err)
		g.leadWithFirst()
	}
	return err
}

// wantMatches waits until a query has the given number of results.
func (g *coldGroup) wantMatches(query string, want int) {
	g.t.Helper()
	proc.Eventually(g.t, longTimeout, "the results of "+query, func() error {
		reply, err := g.client.Do(g.t.Context(), "FT.SEARCH", "docs", query, "RETURN", 1, "n").Result()
		if fields, _ := reply.(map[any]any); err == nil && fields["total_results"] != int64(want) {
			return fmt.Errorf("got %v, want %d", reply, want)
		}
		return err
	})
}

// concurrently runs fn for each client, and returns one of its errors.
func concurrently(clients int, fn func(client int) error) (err error) {
	var wg sync.WaitGroup
	var once sync.Once
	for i := range clients {
		wg.Go(func() {
			if failure := fn(i); failure != nil {
				once.Do(func() { err = failure })
			}
		})
	}
	wg.Wait()
	return err
}

func TestWritesToIndexedColdHashes(t *testing.T) {
	g, keys := newColdGroup(t, 3, 200*mib), 3000
	g.fill(keys, 100_000, "HSET doc:# n # a x b x body")
	g.check("FT.CREATE", g.send(g.client.Pipeline(), 0, 1, "FT.CREATE docs PREFIX 1 doc: SCHEMA n NUMERIC a TAG b TAG"))
	g.wantMatches("@a:{x}", keys)
	g.check("HDEL", g.sendToLeader(g.client.Pipeline(), 10, keys, "HDEL doc:# a"))
	g.wantMatches("@a:{x}", 10)
	// The node may still be short of memory after the previous step, and then refuses to queue the commands.
	proc.Eventually(t, longTimeout, "the transaction", func() error { return g.sendToLeader(g.client.TxPipeline(), 20, keys, "HDEL doc:# b") })
	g.check("HDEL in MULTI", nil)
	g.restart()
	g.wantMatches("@b:{x}", 20)
	g.check("restart", nil)
}

func TestManyClientsReadColdValues(t *testing.T) {
	t.Parallel()
	const keys = 400
	g := newColdGroup(t, 1, 256*mib)
	g.fill(keys, 900_000, "SET s#")
	read := func(line string, clients, pipeline int) {
		g.check(line, concurrently(clients, func(client int) (err error) {
			for round := 0; round < 8 && err == nil; round += pipeline {
				first := (client*7 + round*97) % (keys - pipeline)
				err = g.send(g.client.Pipeline(), first, first+pipeline, line)
			}
			return err
		}))
	}
	read("GETRANGE s# 0 9", 200, 1)
	read("GETRANGE s# 0 9", 500, 4)
	read("EVAL_RO return(redis.call('STRLEN',KEYS[1])) 1 s#", 500, 4)
}
