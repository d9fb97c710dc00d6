//go:build timing

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// An idle node rarely wakes up. The limits are generous even for a busy machine. Only voluntary
// context switches count, because involuntary switches depend on other load.
func TestIdleNodesRarelyWake(t *testing.T) {
	const window = 2 * time.Second
	for size, maxRate := range map[int]float64{1: 150, 3: 300} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			first := proc.NewNode(t, "node1", proc.ShortTimeouts...).Start().WaitReady(proc.Timeout)
			first.MustDo("SET", "k", "v", "EX", 3600)
			c := proc.ClusterOf(t, first)
			for i := 2; i <= size; i++ {
				c.Add(proc.NewNode(t, fmt.Sprint("node", i), proc.ShortTimeouts...).Start("--join", first.Raft))
			}
			c.WaitVoters(size)
			proc.Eventually(t, 30*time.Second, "cluster is idle", func() error {
				before, began := switches(t, c), time.Now()
				time.Sleep(window)
				for i, n := range switches(t, c) {
					rate := float64(n-before[i]) / time.Since(began).Seconds()
					if t.Logf("%s: %.0f switches a second", c.Nodes[i].ID, rate); rate > maxRate {
						return fmt.Errorf("%s makes %.0f context switches a second, want at most %.0f", c.Nodes[i].ID, rate, maxRate)
					}
				}
				return nil
			})
		})
	}
}

// switches returns each node's count of voluntary context switches.
func switches(t *testing.T, c *proc.Cluster) []int {
	t.Helper()
	sums := make([]int, len(c.Nodes))
	for i, n := range c.Nodes {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", n.PID()))
		for _, path := range threads {
			text, _ := os.ReadFile(path) // the thread may have exited
			_, after, _ := strings.Cut(string(text), "\nvoluntary_ctxt_switches:")
			var count int
			_, _ = fmt.Sscan(after, &count)
			sums[i] += count
		}
		if sums[i] == 0 {
			t.Fatalf("/proc has no context switch counts for %s", n.ID)
		}
	}
	return sums
}
