//go:build integration

package histories

import (
	"fmt"
	"slices"
	"syscall"
	"testing"

	"github.com/raftkv/raftkv/tests/internal/proc"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// TestRollbackDrill rolls back the directories of random subsets of the members. It runs without an archive, because a
// cluster that has forked refuses to continue its archive.
func TestRollbackDrill(t *testing.T) {
	t.Parallel()
	first := proc.EnvInt(t, "RAFTKV_HISTORY_SEED", 1)
	for i := range proc.EnvInt(t, "RAFTKV_HISTORY_SEEDS", tier.Size(1, 32)) {
		t.Run(fmt.Sprint("seed=", first+i), func(t *testing.T) {
			t.Parallel()
			d := emptyDrill(t, uint64(first+i))
			size := pick(d, [][2]int{{1, 1}, {1, 2}, {2, 1}, {3, 0}, {3, 1}, {3, 1}, {3, 2}, {4, 0}, {5, 0}}) // voters and learners
			g := newGroup(d, 0, "home", size[0], size[1], false)
			d.groups = []*group{g}
			d.startGroups()
			for range tier.Size(2, 4) {
				d.rollBack(g)
				g.settle()
				d.write(false)
				d.awaitAgreement()
			}
		})
	}
}

// rollBack returns some members to copies of their directories. If they are a majority of the voters, they continue
// alone, and all others must find that they have another history. Otherwise no write may be lost.
func (d *drill) rollBack(g *group) {
	var restored []*proc.Node
	for len(restored) == 0 {
		restored = slices.DeleteFunc(slices.Clone(g.nodes), func(*proc.Node) bool { return d.chance(3) })
	}
	others, pause := without(g.nodes, restored), d.chance(3)
	forks := 2*len(without(g.east, others)) > len(g.east)
	d.logf("roll back %s; %s: %s", ids(restored), map[bool]string{false: "killed", true: "paused"}[pause], ids(others))

	d.awaitAgreement()
	kept, keptIndex := d.want, g.lowestApplied()
	kill(restored...)
	copies := copyDirs(d.t, restored)
	g.start(restored...)
	g.settle()
	d.vary(g)
	d.write(true)
	d.awaitAgreement()
	lostIndex := g.lowestApplied()
	d.vary(g)
	for _, n := range others {
		if pause {
			n.Signal(syscall.SIGSTOP)
		} else {
			n.Kill()
		}
	}
	kill(restored...)
	restoreDirs(d.t, restored, copies)
	if !forks {
		g.start(g.nodes...)
		return
	}

	g.start(restored...)
	d.want = kept
	d.write(false)
	d.vary(g)
	g.start(others...)
	for _, n := range others {
		awaitFork(d.t, n, keptIndex, lostIndex)
		checkServesNothing(d.t, n, g.key)
	}
	for _, n := range restored {
		d.await("a read at "+n.ID, n.Ready)
	}
	g.wipe(others...)
	for _, n := range others {
		d.run("members", "remove", n.ID, "--node", restored[0].RESP)
	}
	g.start(others...)
}

// vary changes how the logs of two histories relate, with up to two elections, and snapshots on some running nodes.
func (d *drill) vary(g *group) {
	for range d.rand.IntN(3) {
		if len(without(g.east, without(g.east, g.up()))) > 1 {
			g.do("RAFT.TRANSFER")
		}
	}
	for _, n := range g.up() {
		if d.chance(3) {
			d.await("a snapshot on "+n.ID, func() error { _, err := n.Do("RAFT.SNAPSHOT"); return err })
		}
	}
}

// lowestApplied returns an index that all nodes have applied.
func (g *group) lowestApplied() int64 {
	var applied []int64
	for _, n := range g.nodes {
		applied = append(applied, statusOf(g.d.t, n).AppliedIndex)
	}
	return slices.Min(applied)
}
