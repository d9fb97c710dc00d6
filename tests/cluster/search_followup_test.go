//go:build integration

package cluster

import (
	"fmt"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// Clients at all nodes overwrite one document, and each must find its own version at the end of its transaction.
func testQueryAtTheEndOfATransaction(t *testing.T, c *proc.Cluster) {
	c.Leader().MustDo("FT.CREATE", "idx", "SCHEMA", "writer", "TAG")
	var wg sync.WaitGroup
	for w := range 6 {
		client := redis.NewClient(&redis.Options{Addr: c.Nodes[w%3].RESP, Protocol: 2, ReadTimeout: -1})
		defer client.Close()
		wg.Go(func() {
			for i := range 30 {
				tag, txn := fmt.Sprintf("w%dx%d", w, i), client.TxPipeline()
				txn.HSet(t.Context(), "doc", "writer", tag)
				found := txn.Do(t.Context(), "FT.SEARCH", "idx", "@writer:{"+tag+"}")
				if _, err := txn.Exec(t.Context()); err != nil || fmt.Sprint(found.Val()) != "[1 doc [writer "+tag+"]]" {
					t.Errorf("%s: got %v and %v", tag, found.Val(), err)
					return
				}
			}
		})
	}
	wg.Wait()
}
