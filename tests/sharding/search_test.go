//go:build integration

package sharding

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/searchmodel"
)

// searchAt runs a query until it is not refused for the moment, and returns the reply in RESP2's shape.
func searchAt(t *testing.T, c *redis.Client, args ...any) (reply []any) {
	t.Helper()
	var err error
	proc.Eventually(t, proc.Timeout, fmt.Sprint(args...), func() error {
		if reply, err = c.Do(ctx, args...).Slice(); redis.HasErrorPrefix(err, "TRYAGAIN") || redis.HasErrorPrefix(err, "CLUSTERDOWN") {
			return err
		}
		return nil
	})
	proc.Must(t, err)
	return reply
}

func resp2Client(t *testing.T, n *proc.Node) *redis.Client {
	o := n.Client().Options()
	c := redis.NewClient(&redis.Options{Addr: o.Addr, ReadTimeout: proc.Timeout, Protocol: 2, MaxRetries: -1})
	t.Cleanup(func() { c.Close() })
	return c
}

// randomQueries creates an index with fields of every type. The function that it returns replaces a document, and then
// compares a random query with a scan.
func randomQueries(t *testing.T, s *proc.Sharded, rng *rand.Rand) (check func(*redis.Client)) {
	const keys = 60
	writer, docs := s.Client(), map[string]searchmodel.Document{}
	write := func(i int) {
		key := fmt.Sprint("random:", i)
		docs[key] = searchmodel.NewDocument(rng, true)
		proc.Must(t, writer.JSONSet(ctx, key, "$", docs[key].JSON()).Err())
	}
	s.Home.Leader().MustDo(anys(searchmodel.Create("random", "random:", true))...)
	for i := range keys {
		write(i)
	}
	return func(reader *redis.Client) {
		write(rng.IntN(keys))
		q := searchmodel.NewQuery(rng)
		reply := searchAt(t, reader, append([]any{"FT.SEARCH", "random"}, anys(q.Args)...)...)
		var found []string
		for _, key := range reply[1:] {
			found = append(found, key.(string))
		}
		proc.Must(t, q.Check(docs, int(reply[0].(int64)), found))
	}
}

func anys(words []string) (args []any) {
	for _, word := range words {
		args = append(args, word)
	}
	return args
}

// Every write is followed by a search at a random node, while slots move there and back.
func TestSearchWhileSlotsMove(t *testing.T) {
	t.Parallel()
	const keys, colors = 300, 5
	s := proc.ShardedOf(t, proc.StartCluster(t, 2, "--move-rate", "50kb"))
	s.Home.Leader().MustDo("FT.CREATE", "idx", "PREFIX", 1, "doc:", "SCHEMA", "color", "TAG", "n", "NUMERIC", "text", "TEXT",
		"v", "VECTOR", "FLAT", 6, "TYPE", "UINT8", "DIM", 1, "DISTANCE_METRIC", "L2")
	writer, rng, model := s.Client(), rand.New(rand.NewPCG(1, 2)), map[int]int{}
	write := func(i int) {
		key := fmt.Sprint("doc:", i)
		if rng.IntN(5) == 0 {
			delete(model, i)
			proc.Must(t, writer.Del(ctx, key).Err())
			return
		}
		model[i] = rng.IntN(colors)
		proc.Must(t, writer.HSet(ctx, key, "color", fmt.Sprint("c", model[i]), "n", i, "text", strings.Repeat("word ", 1+i%9),
			"v", []byte{byte(i / 2)}).Err())
	}
	for i := range keys {
		write(i)
	}
	checkRandomQuery := randomQueries(t, s, rng)
	nodes := append(slices.Clone(s.Home.Nodes), s.Add("g2", 1).Nodes...)
	var readers []*redis.Client
	for _, n := range nodes {
		readers = append(readers, resp2Client(t, n))
	}
	awaitSlots(t, nodes[0], 0)
	checkUntilBalanced := func() {
		proc.Eventually(t, proc.Timeout, "the moves", func() error {
			for range 30 {
				time.Sleep(5 * time.Millisecond) // leaves the CPU to the moves
				write(rng.IntN(keys))
				color, want := rng.IntN(colors), []any{nil}
				for i := range keys {
					if c, exists := model[i]; exists && c == color {
						want = append(want, fmt.Sprint("doc:", i))
					}
				}
				want[0] = int64(len(want) - 1)
				got := searchAt(t, readers[rng.IntN(len(readers))], "FT.SEARCH", "idx", fmt.Sprintf("@color:{c%d}", color), "NOCONTENT", "SORTBY", "n", "LIMIT", 0, keys)
				if !reflect.DeepEqual(got, want) {
					t.Fatalf("got %v, want %v", got, want)
				}
				checkRandomQuery(readers[rng.IntN(len(readers))])
			}
			groups, err := nodes[0].Groups()
			if err != nil {
				return err
			}
			return proc.Balanced(groups)
		})
	}
	checkUntilBalanced()
	scores := func() map[any]any {
		reply, byKey := searchAt(t, readers[2], "FT.SEARCH", "idx", "word", "NOCONTENT", "WITHSCORES", "LIMIT", 0, keys), map[any]any{}
		for pair := range slices.Chunk(reply[1:], 2) {
			byKey[pair[0]] = pair[1]
		}
		fused := searchAt(t, readers[2], "FT.HYBRID", "idx", "SEARCH", "word", "VSIM", "@v", "$q", "RANGE", 2, "RADIUS", 900,
			"COMBINE", "LINEAR", 2, "WINDOW", keys, "LIMIT", 0, keys, "PARAMS", 2, "q", "a")
		for _, row := range fused[3].([]any) {
			key, score := row.([]any)[1], row.([]any)[3]
			byKey[key] = [2]any{byKey[key], score}
		}
		if fused[1] != int64(len(model)) {
			t.Errorf("FT.HYBRID found %v documents, want %d", fused[1], len(model))
		}
		return byKey
	}
	info := searchAt(t, readers[1], "FT.INFO", "idx")
	if got := info[slices.Index(info, any("num_docs"))+1]; got != int64(len(model)) {
		t.Errorf("num_docs = %v, want %d", got, len(model))
	}
	if got := searchAt(t, readers[2], "FT.TAGVALS", "idx", "color"); len(got) != colors {
		t.Errorf("got the tags %v, want %d", got, colors)
	}
	spread := scores()
	s.Move(0, 16383, "home")
	if together := scores(); len(spread) != len(model) || !reflect.DeepEqual(spread, together) {
		t.Errorf("scores depend on the groups: %v and %v", spread, together)
	}
	s.Admin("RAFT.GROUP", "MOVE", 0, 8000, "g2")
	checkUntilBalanced()
	nodes[2].Kill()
	if reply, err := readers[0].Do(ctx, "FT.SEARCH", "idx", "*").Result(); !redis.HasErrorPrefix(err, "CLUSTERDOWN") {
		t.Errorf("without a group: got %v, %v", reply, err)
	}
}
