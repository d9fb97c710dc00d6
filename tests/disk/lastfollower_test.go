//go:build integration

package disk

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// With one voter dead, the leader must stop before the other follower has no space left for deletes.
func TestLastFollowerFillsUp(t *testing.T) {
	t.Parallel()
	volumeCase{sizes: []int{1024, 1024, 64}, store: "segments"}.run(t, func(t *testing.T, c *volumeCluster) {
		if c.Leader() == c.Nodes[1] {
			c.Nodes[0].Kill()
		} else {
			c.Nodes[1].Kill()
		}
		c.awaitWritable()
		c.fill(0)
		proc.Must(t, c.client.Del(ctx, "k0").Err())
		c.flush()
		c.awaitWritable()
	})
}
