//go:build integration && nightly

package drills

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/raftkv/raftkv/tests/cluster/proc"
)

// This is TestToleratedFailures for the findings that need a cluster of their own.
func TestToleratedFailuresOfDrills(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		start        func(testing.TB, ...string) *Drill
		minTolerated int
	}{
		"no-quorum": {NoLeader, 0}, "maxmemory": {MaxMemory, 0}, "node-removed": {removedNode, 0},
		"hot-key": {HotKey, 1}, "certificate": {ExpiringCertificate, 1}, "mixed-versions": {OlderMember, 1},
		"backup-failing": {lostDestination, 1}, "archive-behind": {lostDestination, 1}, "upgrade-pending": {upgraded, 1},
		"moves-blocked": {pausedMove, 1}, "group-inactive": {waitingGroup, 0}, "group-unreachable": {deadGroup, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := tt.start(t)
			if d.Code = name; tt.minTolerated > 0 && name != "mixed-versions" { // an older leader gives no verdict
				d.Observer = d.Leader()
			}
			(&scene{Drill: d, t: t}).prove(tt.minTolerated, false)
		})
	}
}

func removedNode(tb testing.TB, flags ...string) *Drill {
	d := start(tb, "", newNodes(tb, flags))
	n := d.Follower()
	d.Observer.MustDo("RAFT.LEAVE", n.ID)
	return &Drill{Cluster: proc.ClusterOf(tb, n), Observer: n}
}

func lostDestination(tb testing.TB, flags ...string) *Drill {
	dir := filepath.Join(tb.TempDir(), "backups")
	d := start(tb, "", newNodes(tb, append(flags, "--backup-to", dir, "--backup-every", "2s")))
	proc.Eventually(tb, proc.Timeout, dir+" is a file", func() error { // a node may recreate the directory
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
		return os.WriteFile(dir, nil, 0o600)
	})
	return d
}

func upgraded(tb testing.TB, flags ...string) *Drill {
	nodes := newNodes(tb, flags)
	for _, n := range nodes {
		n.Binary = proc.BuildPrevious(tb)
	}
	d := start(tb, "", nodes)
	for _, n := range nodes {
		n.Term()
		n.Binary = ""
		n.Start().WaitReady(proc.Timeout)
	}
	return d
}

func twoGroups(tb testing.TB, flags []string) (*Drill, *proc.Sharded) {
	d := start(tb, "", newNodes(tb, flags))
	s := proc.ShardedOf(tb, d.Cluster)
	s.Add("g2", 1)
	s.WaitBalanced()
	return d, s
}

func pausedMove(tb testing.TB, flags ...string) *Drill {
	d, s := twoGroups(tb, flags)
	s.Admin("CONFIG", "SET", "move-rate", "0")
	s.Admin("RAFT.GROUP", "MOVE", 3300, 3300, "g2")
	return d
}

func deadGroup(tb testing.TB, flags ...string) *Drill {
	d, s := twoGroups(tb, flags)
	s.Groups["g2"].Leader().Kill()
	return d
}

func waitingGroup(tb testing.TB, flags ...string) *Drill {
	c := proc.ShardedOf(tb, proc.StartCluster(tb, 1), flags...).StartGroup("g2", 3)
	return &Drill{Cluster: c, Observer: c.Leader()}
}
