//go:build integration

package sharding

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestEpochsAndOffsetsOfOtherGroups(t *testing.T) {
	t.Parallel()
	s := proc.ShardedOf(t, proc.StartCluster(t, 1))
	g2 := s.Add("g2", 1).Nodes[0]
	s.WaitBalanced()
	offset := regexp.MustCompile(`replication-offset[ :][1-9]`)
	for _, n := range []*proc.Node{s.Home.Nodes[0], g2} {
		proc.Eventually(t, proc.Timeout, "distinct epochs, and an offset for each node", func() error {
			nodes, shards := fmt.Sprint(n.MustDo("CLUSTER", "NODES")), fmt.Sprint(n.MustDo("CLUSTER", "SHARDS"))
			epochs := make(map[string]bool)
			for line := range strings.Lines(nodes) {
				epochs[strings.Fields(line)[6]] = true
			}
			if len(epochs) != 2 || len(offset.FindAllString(shards, -1)) != 2 {
				return fmt.Errorf("got %s and %s", nodes, shards)
			}
			return nil
		})
	}
}
