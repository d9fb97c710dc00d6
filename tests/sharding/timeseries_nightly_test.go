//go:build nightly

package sharding

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Every write is followed by a query at a random node, while series with rules move to another group.
func TestLabelQueriesWhileSlotsMove(t *testing.T) {
	t.Parallel()
	const meters = 100
	s := proc.ShardedOf(t, proc.StartCluster(t, 2, "--move-rate", "50kb"))
	writer, rng := s.Client(), rand.New(rand.NewPCG(1, 2))
	for i := range meters {
		raw, sums := fmt.Sprintf("{%d}raw", i), fmt.Sprintf("{%d}sums", i)
		s.Home.Leader().MustDo("TS.ADD", raw, 0, 1, "LABELS", "kind", "raw", "site", "north", "padding", strings.Repeat("p", 500))
		s.Home.Leader().MustDo("TS.CREATE", sums, "LABELS", "kind", "sums", "site", "north")
		s.Home.Leader().MustDo("TS.CREATERULE", raw, sums, "AGGREGATION", "sum", 5)
	}
	nodes := append(slices.Clone(s.Home.Nodes), s.Add("g2", 1).Nodes...)
	var readers []*redis.Client
	for _, n := range nodes {
		readers = append(readers, resp2Client(t, n))
	}
	awaitSlots(t, nodes[0], 0)
	total := func(kind string) any {
		reply := searchAt(t, readers[rng.IntN(len(readers))], "TS.MRANGE", "-", "+", "LATEST", "AGGREGATION", "sum", 1_000_000,
			"FILTER", "kind="+kind, "GROUPBY", "site", "REDUCE", "sum")
		return reply[0].([]any)[2].([]any)[0].([]any)[1]
	}
	written := 0
	proc.Eventually(t, proc.Timeout, "the moves", func() error {
		for range 30 {
			written++
			proc.Must(t, writer.TSAdd(ctx, fmt.Sprintf("{%d}raw", rng.IntN(meters)), written, 1).Err())
			if raw, sums := total("raw"), total("sums"); raw != fmt.Sprint(meters+written) || sums != fmt.Sprint(written) {
				t.Fatalf("after %d samples: the series add up to %v, and the compactions to %v", written, raw, sums)
			}
		}
		groups, err := nodes[0].Groups()
		if err != nil {
			return err
		}
		return proc.Balanced(groups)
	})
	if keys := searchAt(t, readers[2], "TS.QUERYINDEX", "site=north"); len(keys) != 2*meters {
		t.Errorf("got %d keys, want %d", len(keys), 2*meters)
	}
	checkQueryRefusals(t, s, readers[0])
	spread := searchAt(t, readers[2], "TS.MGET", "WITHLABELS", "FILTER", "site=north")
	s.Move(0, 16383, "home")
	if together := searchAt(t, readers[2], "TS.MGET", "WITHLABELS", "FILTER", "site=north"); !reflect.DeepEqual(spread, together) {
		t.Errorf("the reply depends on the groups: %.300v and %.300v", spread, together)
	}
	s.Move(0, 100, "g2")
	nodes[2].Kill()
	if reply, err := readers[0].Do(ctx, "TS.QUERYINDEX", "site=north").Result(); !redis.HasErrorPrefix(err, "CLUSTERDOWN") {
		t.Errorf("without a group: got %.100v, %v", reply, err)
	}
}
