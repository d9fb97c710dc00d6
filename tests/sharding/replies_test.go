//go:build integration

package sharding

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func testEpochsAndOffsetsOfOtherGroups(t *testing.T, s *proc.Sharded) {
	g2 := s.Groups["g2"].Nodes[0]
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
