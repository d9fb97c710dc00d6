//go:build integration

package cluster

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func point(x int) []byte { return binary.LittleEndian.AppendUint32(nil, math.Float32bits(float32(x))) }

func wantNearest(t *testing.T, n *proc.Node, x int) {
	t.Helper()
	reply := retry(t, n, "FT.SEARCH", "idx", "*=>[KNN 1 @v $q]", "PARAMS", 2, "q", point(x), "NOCONTENT", "DIALECT", 2)
	if got, want := fmt.Sprint(reply), fmt.Sprintf("id:doc:%d ", x); !strings.Contains(got, want) {
		t.Fatalf("%s found %s, want %s", n.ID, got, want)
	}
}

func testSearchAcrossFailoverAndRestart(t *testing.T, c *proc.Cluster) {
	const docs = 100
	leader, follower := c.Leader(), c.Follower()
	follower.MustDo("FT.CREATE", "idx", "SCHEMA", "v", "VECTOR", "HNSW", 6, "TYPE", "FLOAT32", "DIM", 1, "DISTANCE_METRIC", "L2")
	for i := range docs {
		retry(t, leader, "HSET", fmt.Sprint("doc:", i), "v", point(i))
		wantNearest(t, c.Nodes[i%3], i)
	}
	awaitLinks := func() {
		proc.Eventually(t, proc.Timeout, "the links", func() error {
			if info := fmt.Sprint(leader.MustDo("INFO", "search")); !strings.Contains(info, "search_unlinked_vectors:0") {
				return fmt.Errorf("got %q", info)
			}
			return nil
		})
	}
	awaitLinks()
	leader.Term()
	wantNearest(t, follower, docs-1)
	retry(t, c.Leader(), "HSET", fmt.Sprint("doc:", docs), "v", point(docs))
	wantNearest(t, leader.Start().WaitReady(proc.Timeout), docs)
	awaitLinks()
	leader.AwaitLog(t, "loaded the saved graph")
}
