package cluster

import (
	"fmt"
	"math"
	"testing"

	"github.com/raftkv/raftkv/cluster/datadir"
)

// Each member is stopped, copied and restarted in turn, and then all are restored. Later copies
// record newer starts of the other members, which therefore cannot vote, leaving too few voters for
// an ordinary election.
func TestAllRestoredFromCopiesOfDifferentAge(t *testing.T) {
	t.Parallel()
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size, " voters"), simulated(func(t *testing.T) {
			var nodes, old []*testNode
			for i := range size {
				nodes = append(nodes, newNode(t, fmt.Sprint("n", i+1)))
			}
			startTrio(t, nodes)
			awaitStartsKnown(t, nodes)
			for i, tn := range nodes {
				leaderOf(t, nodes).write(t, fmt.Sprint("SET k ", i))
				tn.read(t, "GET k") // a majority has the write, but the copy must have it too
				tn.stop(t)
				old = append(old, copyOf(t, tn))
				tn.run(t, fmt.Sprint("n", i+1))
				knownTo(t, tn, nodes)
			}
			for _, tn := range nodes {
				tn.stop(t)
			}
			for i, tn := range nodes {
				restoreFrom(t, tn, old[i])
				tn.run(t, fmt.Sprint("n", i+1))
			}
			leaderOf(t, nodes).write(t, "SET l w")
			for _, tn := range nodes {
				if got, want := tn.read(t, "GET k"), fmt.Sprintf("$1\r\n%d\r\n", size-1); got != want {
					t.Errorf("GET k = %q, want %q", got, want)
				}
				eventually(t, "each votes again", tn.cloneGuard.Votes)
			}
		}))
	}
}

// If two of three were restored, the third has everything that was acknowledged, and leads.
func TestMajorityRestoredFromCopies(t *testing.T) { simulate(t, testMajorityRestoredFromCopies) }
func testMajorityRestoredFromCopies(t *testing.T) {
	nodes := trio(t)
	awaitStartsKnown(t, nodes)
	var old []*testNode
	for i, tn := range nodes[:2] {
		tn.stop(t)
		old = append(old, copyOf(t, tn))
		tn.run(t, fmt.Sprint("n", i+1))
		knownTo(t, tn, nodes)
	}
	leaderOf(t, nodes).write(t, "SET k v")
	nodes[2].read(t, "GET k")
	for _, tn := range nodes {
		tn.stop(t)
	}
	for i, from := range old {
		restoreFrom(t, nodes[i], from)
	}
	for i, tn := range nodes {
		tn.run(t, fmt.Sprint("n", i+1))
	}
	leaderOf(t, nodes).write(t, "SET l w")
	if got := nodes[0].read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET k = %q", got)
	}
}

// Power fails while all nodes wait for a leader, so even the most recent copy has no vote.
func TestNewestCopyWithoutVote(t *testing.T) { simulate(t, testNewestCopyWithoutVote) }
func testNewestCopyWithoutVote(t *testing.T) {
	nodes := trio(t)
	awaitStartsKnown(t, nodes)
	leaderOf(t, nodes).write(t, "SET k v")
	for _, tn := range nodes {
		tn.stop(t)
		dir, err := datadir.Open(tn.dir, tn.cfg.NodeID)
		must(t, err)
		file, known, err := dir.OpenStarts()
		must(t, err)
		known.Owes = math.MaxUint64
		must(t, file.Save(known, true))
		file.Close()
		dir.Close()
	}
	for i, tn := range nodes {
		tn.run(t, fmt.Sprint("n", i+1))
	}
	if got := leaderOf(t, nodes).read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET k = %q", got)
	}
	for _, tn := range nodes {
		eventually(t, "each votes again", tn.cloneGuard.Votes)
	}
}

// knownTo waits until all others know the current start of a node.
func knownTo(t *testing.T, tn *testNode, nodes []*testNode) {
	t.Helper()
	eventually(t, "the others know the new start", func() bool {
		for _, other := range nodes {
			if other != tn && other.cloneGuard.Known()[tn.cfg.NodeID].Word != tn.trans.Instance() {
				return false
			}
		}
		return tn.cloneGuard.Votes()
	})
}
