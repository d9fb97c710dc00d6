//go:build integration && nightly

package drills

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/drill"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// This is TestToleratedFailures for the findings that need a cluster of their own.
func TestToleratedFailuresOfDrills(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		start        func(testing.TB, ...string) *drill.Drill
		minTolerated int
	}{
		"no-quorum": {drill.NoLeader, 0}, "maxmemory": {drill.MaxMemory, 0}, "node-removed": {removedNode, 0},
		"hot-key": {drill.HotKey, 1}, "certificate": {drill.ExpiringCertificate, 1}, "mixed-versions": {drill.OlderMember, 1},
		"backup-failing": {lostDestination, 1}, "archive-behind": {lostDestination, 1}, "upgrade-pending": {upgraded, 1},
		"moves-blocked": {pausedMove, 1}, "group-inactive": {waitingGroup, 0}, "group-unreachable": {deadGroup, 1},
		"no-leader": {unjoinedNode, 0}, "snapshot-failing": {failingSnapshots, 1}, "archive-gap": {emptiedBase, 1},
		"users-differ": {differingUsers, 1}, "users-stale": {deadHome, 1},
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

func removedNode(tb testing.TB, flags ...string) *drill.Drill {
	d := drill.Start(tb, "", drill.NewNodes(tb, flags))
	n := d.Follower()
	d.Observer.MustDo("RAFT.LEAVE", n.ID)
	return &drill.Drill{Cluster: proc.ClusterOf(tb, n), Observer: n}
}

func lostDestination(tb testing.TB, flags ...string) *drill.Drill {
	dir := filepath.Join(tb.TempDir(), "backups")
	d := drill.Start(tb, "", drill.NewNodes(tb, append(flags, "--backup-to", dir, "--backup-every", "2s")))
	proc.Eventually(tb, proc.Timeout, dir+" is a file", func() error { // a node may recreate the directory
		if err := os.RemoveAll(dir); err != nil {
			return err
		}
		return os.WriteFile(dir, nil, 0o600)
	})
	return d
}

func upgraded(tb testing.TB, flags ...string) *drill.Drill {
	nodes := drill.NewNodes(tb, flags)
	for _, n := range nodes {
		n.Binary = proc.BuildPrevious(tb)
	}
	d := drill.Start(tb, "", nodes)
	for _, n := range nodes {
		n.Term()
		n.Binary = ""
		n.Start().WaitReady(proc.Timeout)
	}
	return d
}

func twoGroups(tb testing.TB, flags []string) (*drill.Drill, *proc.Sharded) {
	d := drill.Start(tb, "", drill.NewNodes(tb, flags))
	s := proc.ShardedOf(tb, d.Cluster)
	s.Add("g2", 1)
	s.WaitBalanced()
	return d, s
}

func pausedMove(tb testing.TB, flags ...string) *drill.Drill {
	d, s := twoGroups(tb, flags)
	s.Admin("CONFIG", "SET", "move-rate", "0")
	s.Admin("RAFT.GROUP", "MOVE", 3300, 3300, "g2")
	return d
}

func deadGroup(tb testing.TB, flags ...string) *drill.Drill {
	d, s := twoGroups(tb, flags)
	s.Groups["g2"].Leader().Kill()
	return d
}

func waitingGroup(tb testing.TB, flags ...string) *drill.Drill {
	c := proc.ShardedOf(tb, proc.StartCluster(tb, 1), flags...).StartGroup("g2", 3)
	return &drill.Drill{Cluster: c, Observer: c.Leader()}
}

func unjoinedNode(tb testing.TB, flags ...string) *drill.Drill {
	nodes := drill.NewNodes(tb, flags)
	n := nodes[0].Start("--join", nodes[1].Raft)
	return &drill.Drill{Cluster: proc.ClusterOf(tb, n), Observer: n}
}

func failingSnapshots(tb testing.TB, flags ...string) *drill.Drill {
	d := drill.Start(tb, "", drill.NewNodes(tb, flags))
	n := d.Follower()
	dir := filepath.Join(n.Dir, "snapshots")
	proc.Must(tb, syscall.Mount(dir, dir, "", syscall.MS_BIND, ""))
	tb.Cleanup(func() { proc.Must(tb, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	n.Term() // so that it opens the directory through the new mount
	n.Start().WaitReady(proc.Timeout)
	proc.Must(tb, syscall.Mount("", dir, "", syscall.MS_REMOUNT|syscall.MS_BIND|syscall.MS_RDONLY, ""))
	proc.Eventually(tb, proc.Timeout, "a failed snapshot", func() error {
		d.Observer.MustDo("INCR", "counter")
		if _, err := n.Do("RAFT.SNAPSHOT"); err == nil {
			return errors.New("it succeeded")
		}
		return nil
	})
	return d.Blame(n)
}

func emptiedBase(tb testing.TB, flags ...string) *drill.Drill {
	dir := tb.TempDir()
	d := drill.Start(tb, "", drill.NewNodes(tb, append(flags, "--backup-to", dir)))
	archived := regexp.MustCompile(`(?s)archive_restorable:1.*archive_lag_ms:0`)
	for range 2 {
		d.Observer.MustDo("INCR", "counter")
		proc.Eventually(tb, proc.Timeout, "an archived write", func() error {
			if info := d.Observer.Client().Info(tb.Context(), "persistence").Val(); !archived.MatchString(info) {
				return errors.New(info)
			}
			return nil
		})
	}
	bases, _ := filepath.Glob(filepath.Join(dir, "archive", "*.base-*"))
	for _, base := range bases {
		proc.Must(tb, os.Truncate(base, 0))
	}
	d.Observer.Term() // the next writer verifies the archive
	d.Observer.Start().WaitReady(proc.Timeout)
	return d
}

func differingUsers(tb testing.TB, flags ...string) *drill.Drill {
	nodes, file := drill.NewNodes(tb, flags), filepath.Join(tb.TempDir(), "users.acl")
	proc.Must(tb, os.WriteFile(file, []byte("user extra on >pw ~* +get\n"), 0o600))
	nodes[2].Flags = append(nodes[2].Flags, "--aclfile", file)
	return drill.Start(tb, "", nodes)
}

func deadHome(tb testing.TB, flags ...string) *drill.Drill {
	s := proc.ShardedOf(tb, proc.StartCluster(tb, 1), flags...)
	c := s.Add("g2", 3)
	s.WaitBalanced()
	s.Admin("RAFT.GROUP", "MOVE", 3300, 3300, "g2")
	s.WaitBalanced()
	s.Home.Leader().Kill()
	return &drill.Drill{Cluster: c, Observer: c.Leader()}
}
