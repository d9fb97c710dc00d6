//go:build nightly

package cluster

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// fillDocuments writes documents that load much faster than they are indexed.
const fillDocuments = `for i = ARGV[1], ARGV[1] + 499 do redis.call('HSET', 'doc:' .. i, 't', ARGV[2]) end return 0`

// checkHealth returns nil if a health check passes, and otherwise an error with the response.
func checkHealth(n *proc.Node, path string) error {
	client, done := n.HTTPClient()
	defer done()
	res, err := client.Get(n.URL(path))
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if body, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK {
		return fmt.Errorf("%s on %s: %s", path, n.ID, body)
	}
	return nil
}

func hasIndexed(n *proc.Node, docs int) bool {
	info, _ := n.Do("INFO", "search") // a node that does not answer has no indexes
	return strings.Contains(fmt.Sprint(info), fmt.Sprintf("search_total_num_docs:%d\r", docs))
}

func TestHealthChecksWaitForRebuiltIndexes(t *testing.T) {
	t.Parallel()
	const docs = 5000
	c := proc.StartCluster(t, 3)
	leader, follower := c.Leader(), c.Follower()
	var text strings.Builder
	for i := range 300 {
		fmt.Fprintf(&text, "word%d ", i)
	}
	for i := 0; i < docs; i += 500 {
		retry(t, leader, "EVAL", fillDocuments, 0, i, text.String())
	}
	leader.MustDo("FT.CREATE", "idx", "SCHEMA", "t", "TEXT")
	proc.Eventually(t, proc.Timeout, "the first build", func() error {
		for _, n := range c.Nodes {
			if err := checkHealth(n, "/readyz"); err != nil && strings.Contains(err.Error(), "search indexes") {
				t.Fatalf("a new index takes a node out of service: %v", err)
			}
		}
		if i := slices.IndexFunc(c.Nodes, func(n *proc.Node) bool { return !hasIndexed(n, docs) }); i >= 0 {
			return fmt.Errorf("%s is building", c.Nodes[i].ID)
		}
		return nil
	})

	follower.Term()
	follower.Start()
	checks := map[string]*proc.Node{"/readyz": follower, "/readyz?voter": follower, "/safe-to-stop": leader}
	var wg sync.WaitGroup
	for path, n := range checks {
		wg.Go(func() {
			if err := proc.Poll(proc.Timeout, func() error { return checkHealth(n, path) }); err != nil {
				t.Error(err)
			} else if !hasIndexed(follower, docs) {
				t.Errorf("%s passes on %s while %s rebuilds its index", path, n.ID, follower.ID)
			}
		})
	}
	wg.Wait()
}
