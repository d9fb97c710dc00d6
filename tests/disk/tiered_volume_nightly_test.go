//go:build integration && nightly

package disk

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// crowdedVolumes starts nodes with tiering on volumes of 200 MiB, of which another process has taken 120 MiB.
func crowdedVolumes(t *testing.T, count int) *volumeCluster {
	var nodes []*proc.Node
	for i := range count {
		n := proc.NewNode(t, fmt.Sprint("node", i+1), "--follower-mode=forward",
			"--data-tiering", "yes", "--data-tiering-memory", "2mb")
		proc.SmallDisk(t, n, "size=200m")
		nodes = append(nodes, n)
	}
	c := &volumeCluster{Cluster: proc.StartClusterOf(t, nodes...), t: t, acked: map[string]string{}}
	for _, n := range nodes {
		occupy(t, n, 120<<20)
	}
	c.connect(c.Leader())
	return c
}

// Every write after the failover needs both survivors, so each of them must compact its own files.
func TestDeletesReclaimColdFilesAcrossFailover(t *testing.T) {
	t.Parallel()
	c := crowdedVolumes(t, 3)
	keys := c.fill(0)
	c.deleteHalf(keys)
	killed := c.Leader()
	killed.Kill()
	c.connect(c.Leader())
	c.addKeys(keys, keys+keys/3)

	// The old leader needs space for a snapshot beside its outdated files.
	proc.Must(t, os.Remove(filepath.Join(killed.Dir, "filler")))
	c.WaitCaughtUp(killed.Start())
	c.crashAndVerify()
}

// A move reads cold values while compaction rewrites their files.
func TestDeletesReclaimColdFilesAcrossSlotMove(t *testing.T) {
	t.Parallel()
	c := crowdedVolumes(t, 1)
	groups := proc.ShardedOf(t, c.Cluster)
	keys := c.fill(0)
	c.deleteHalf(keys)
	groups.Add("g2", 1)
	groups.WaitBalanced()
	c.addKeys(keys, keys+keys*2/3)
	c.crashAndVerify()
}

func TestMovingSlotsReclaimsColdFiles(t *testing.T) {
	t.Parallel()
	testMovingSlotsFreesVolume(t, crowdedVolumes(t, 1))
}
