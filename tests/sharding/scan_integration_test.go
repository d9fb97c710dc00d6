//go:build integration

package sharding

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

func TestCommandsForEachMasterWhileSlotsMove(t *testing.T) {
	t.Parallel()
	const keys, clientWork = 3000, 300 * time.Millisecond // long enough for a move
	for name, count := range map[string]func(*proc.Node) int{
		"SCAN": func(n *proc.Node) (seen int) {
			for range n.Client().Scan(ctx, 0, "", 100).Iterator().Vals(ctx) {
				seen++
			}
			return seen
		},
		"KEYS":     func(n *proc.Node) int { return len(n.MustDo("KEYS", "*").([]any)) },
		"DBSIZE":   func(n *proc.Node) int { return int(n.MustDo("DBSIZE").(int64)) },
		"FLUSHALL": func(n *proc.Node) int { n.MustDo("FLUSHALL"); return 0 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := proc.ShardedOf(t, proc.StartCluster(t, 1, "--move-rate", "10kb"))
			home := s.Home.Leader()
			proc.Fill(t, home.Client(), "key", keys)
			g2 := s.Add("g2", 1).Leader()
			awaitSlots(t, home, 0)
			covered := count(g2)
			time.Sleep(clientWork)
			if covered += count(home); name == "FLUSHALL" {
				covered = keys - int(g2.MustDo("DBSIZE").(int64)+home.MustDo("DBSIZE").(int64))
			}
			if covered != keys {
				t.Errorf("covered %d of %d keys", covered, keys)
			}
		})
	}
}
