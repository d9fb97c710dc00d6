//go:build nightly

package memory

import (
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// The new group gets more than its memory, and the old one keeps its copy although its memory is small too.
func TestSlotsMoveBetweenTieredGroups(t *testing.T) {
	t.Parallel()
	home := smallNode(t, "--data-tiering", "yes")
	s := proc.ShardedOf(t, proc.StartClusterOf(t, home))
	d := coldData{load: newLoad(t, home), t: t, keys: 240 * mib / 32768, size: 32768}
	d.write(0)
	home.MustDo("CONFIG", "SET", "move-rate", "1gb")
	target := smallNode(t, "--data-tiering", "yes", "--group", "g2")
	s.Groups["g2"] = proc.StartClusterOf(t, target)
	home.MustDo("RAFT.GROUP", "ADD", "g2", target.Raft)
	s.WaitBalanced()
	if cold := memoryField(t, target, "cold_data"); cold < 40*mib {
		t.Errorf("the new group has %d MiB of cold data", cold/mib)
	}
	if kept := memoryField(t, home, "used_memory_dataset"); kept < 240*mib {
		t.Errorf("the old group has %d MiB, so it has dropped a copy", kept/mib)
	}
}
