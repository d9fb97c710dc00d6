//go:build nightly

package cluster

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/internal/proc"
)

// scanEnv is the number of keys, and of members of each collection, in TestScanDuringWrites.
const scanEnv = "RAFTKV_SCAN_KEYS"

// TestScanDuringWrites iterates over keys, a hash, a set and a sorted set while other clients add,
// delete, rename, expire and resize. Every element that is present throughout must be returned at
// least once. The scans run on a stable leader, across a leader kill, and on a READONLY follower
// that is killed midway and catches up from a snapshot.
func TestScanDuringWrites(t *testing.T) {
	t.Parallel()
	total := proc.EnvInt(t, scanEnv, 30_000)
	c := proc.StartCluster(t, 3)
	start := time.Now()
	fillScanned(t, c.Client(), total)
	t.Logf("%d keys and three collections of as many members: filled in %.1f s", total, time.Since(start).Seconds())
	load := startScanLoad(t, c, 2, total)
	defer load.end()

	t.Run("leader", func(t *testing.T) {
		scanAll(t, load, throughLeaders(t, c), func() { c.Leader().MustDo("RAFT.SNAPSHOT") })
	})
	t.Run("next leader", func(t *testing.T) {
		old := c.Leader()
		scanAll(t, load, throughLeaders(t, c), old.Kill)
		if now := c.Leader(); now == old {
			t.Errorf("%s is still the leader", old.ID)
		}
		old.Start()
		c.WaitCaughtUp(old)
	})
	t.Run("follower", func(t *testing.T) {
		follower := c.Follower()
		via := func() *route { return throughFollower(t, c, follower) }
		scanAll(t, load, via, func() { restoreFollower(t, c, follower) })
	})
	t.Run("planted", func(t *testing.T) { scanWithBadCursors(t, c, total) })
}

func throughLeaders(t *testing.T, c *proc.Cluster) func() *route {
	return func() *route { return throughLeader(t, c) }
}

// scanAll runs all scans concurrently, calling halfWay once all have reached the midpoint.
func scanAll(t *testing.T, load *scanLoad, via func() *route, halfWay func()) {
	t.Helper()
	load.report()
	walks := allWalks(load.total)
	routes := make([]*route, len(walks))
	for i := range routes {
		routes[i] = via()
	}
	run := func(share float64) {
		errs := make([]error, len(walks))
		var wg sync.WaitGroup
		for i, w := range walks {
			wg.Go(func() { errs[i] = w.run(routes[i], share) })
		}
		wg.Wait()
		proc.Must(t, errors.Join(errs...))
	}
	start := time.Now()
	run(0.5)
	for _, w := range walks {
		if w.over {
			t.Errorf("%s finished before finding half of the permanent names", w.name)
		}
	}
	halfWay()
	run(1)
	t.Logf("%.1f s. Meanwhile: %s", time.Since(start).Seconds(), load.report())
	for i, w := range walks {
		wanted, missing, twice, first := w.result()
		t.Logf("%-11s %d of %d seen, %d more than once; %d calls in %v, the longest %v; %d sent again",
			w.name, wanted-missing, wanted, twice, w.calls, w.took.Round(time.Millisecond), w.longest.Round(time.Millisecond), routes[i].retries)
		if missing > 0 {
			t.Errorf("%s: %d of %d permanent names were not returned, first %s", w.name, missing, wanted, first)
		}
	}
}

// restoreFollower kills a follower, makes the other nodes snapshot and truncate their logs, and
// restarts it, forcing a snapshot install.
func restoreFollower(t *testing.T, c *proc.Cluster, follower *proc.Node) {
	t.Helper()
	s, err := follower.Status()
	proc.Must(t, err)
	killedAt := s.AppliedIndex
	follower.Kill()
	proc.Eventually(t, proc.Timeout, "log advances", func() error {
		s, err := c.Leader().Status()
		if err == nil && s.AppliedIndex < killedAt+200 {
			err = fmt.Errorf("applied %d, the follower was killed at %d", s.AppliedIndex, killedAt)
		}
		return err
	})
	for _, n := range c.Nodes {
		if n != follower {
			n.MustDo("RAFT.SNAPSHOT")
		}
	}
	follower.Start()
	c.WaitCaughtUp(follower)
	s, err = follower.Status()
	proc.Must(t, err)
	if s.SnapshotIndex <= killedAt {
		t.Errorf("%s was killed at %d and has the snapshot of %d: no snapshot was installed", follower.ID, killedAt, s.SnapshotIndex)
	}
}

// scanWithBadCursors checks that the test detects faulty cursors: cursors that skip ahead, lose
// their low bits, or differ in meaning between nodes.
func scanWithBadCursors(t *testing.T, c *proc.Cluster, total int) {
	for _, name := range []string{"skips a thousandth", "has bit 45 set", "is mirrored"} {
		for _, w := range allWalks(total) {
			shift := 53 // bits of a key's position; a member's has more
			if w.words[0] != "SCAN" {
				shift = 64
			}
			w.corrupt = map[string]func(uint64) uint64{
				"skips a thousandth": func(c uint64) uint64 { return c + 1<<(shift-10) },
				"has bit 45 set":     func(c uint64) uint64 { return c | 1<<(shift-8) },
				"is mirrored":        func(c uint64) uint64 { return 1<<(shift-1) | c },
			}[name]
			proc.Must(t, w.run(throughLeader(t, c), 1))
			if wanted, missing, _, _ := w.result(); missing == 0 {
				t.Errorf("%s with a cursor that %s: all %d were seen: the test proves nothing", w.name, name, wanted)
			}
		}
	}
}
