package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/raftkv/raftkv/tests/support/tier"
)

// forkedTrio is a trio whose first two voters were rolled back after all three had committed "abandoned".
type forkedTrio struct {
	pair  []*testNode // stopped
	third *testNode   // stopped
	term  uint64      // the last of the abandoned history
	// The two logs part after index kept, and no later than at index lost.
	kept, lost uint64
}

func newForkedTrio(t *testing.T, snapshot bool) *forkedTrio {
	nodes := trio(t)
	awaitStartsKnown(t, nodes)
	f := &forkedTrio{pair: nodes[:2], third: nodes[2]}
	writeEverywhere(t, nodes, "SET balance common")
	f.kept = f.third.state.Applied.Index.Load()
	term := f.third.state.Term()
	stopAll(t, f.pair)
	copies := []*testNode{copyOf(t, nodes[0]), copyOf(t, nodes[1])}
	rerun(t, f.pair...)
	f.term = raiseTerm(t, nodes, term+5)
	writeEverywhere(t, nodes, "SET balance abandoned")
	if f.lost = f.third.state.Applied.Index.Load(); snapshot {
		compact(t, f.third)
	}
	stopAll(t, nodes)
	for i, tn := range f.pair {
		restoreFrom(t, tn, copies[i])
	}
	return f
}

// checkFound checks that the running third voter reports the fork and keeps its log, while the others keep serving.
func (f *forkedTrio) checkFound(t *testing.T) {
	t.Helper()
	third := f.third
	last := third.state.Raft.Load().LastIndex()
	eventually(t, "the third voter finds the fork", func() bool { return third.divergence.ForkIndex() > 0 })
	if got := third.divergence.ForkIndex(); got <= f.kept || got > f.lost {
		t.Errorf("got the fork at index %d, want %d to %d", got, f.kept+1, f.lost)
	}
	leader := leaderOf(t, f.pair)
	term := leader.state.Term()
	time.Sleep(30 * time.Second) // simulated
	writeEverywhere(t, f.pair, "SET balance later")
	if got := leader.state.Term(); got != term {
		t.Errorf("the term has risen from %d to %d", term, got)
	}
	if _, err := third.FollowerBarrier(background(t)); err == nil {
		t.Error("the third voter serves reads")
	}
	if got := third.state.Raft.Load().LastIndex(); got != last {
		t.Errorf("the third voter's log ends at %d, want %d", got, last)
	}
	if got := leader.Status(background(t)).Nodes[2]; got.ForkIndex != third.divergence.ForkIndex() || got.Voter {
		t.Errorf("the leader reports %+v, want the fork and no vote", got)
	}
}

// The lengths of the two lists are coprime, so 4 cases use every value, and 12 use every combination.
func TestThirdVoterFindsFork(t *testing.T) {
	t.Parallel()
	for n := range tier.Size(4, 12) {
		terms, compacts := []int{-2, 0, 2}[n%3], []string{"neither", "the third voter", "the leader", "both"}[n%4]
		t.Run(fmt.Sprintf("%+d terms, %s compacts", terms, compacts), simulated(func(t *testing.T) {
			f := newForkedTrio(t, compacts == "the third voter" || compacts == "both")
			rerun(t, f.pair...)
			raiseTerm(t, f.pair, f.term+uint64(terms))
			for i := range 40 {
				writeEverywhere(t, f.pair, fmt.Sprint("SET key ", i))
			}
			if compacts == "the leader" || compacts == "both" {
				compact(t, f.pair[0])
				compact(t, f.pair[1])
			}
			rerun(t, f.third)
			f.checkFound(t)
		}))
	}
}

// Without a leader, the third voter has the most up-to-date log. The others must neither elect it nor copy its log.
func TestOtherHistoryGetsNoVote(t *testing.T) { simulate(t, testOtherHistoryGetsNoVote) }
func testOtherHistoryGetsNoVote(t *testing.T) {
	f := newForkedTrio(t, false)
	rerun(t, f.pair...)
	writeEverywhere(t, f.pair, "SET balance acknowledged")
	stopAll(t, f.pair)
	rerun(t, f.third, f.pair[0])
	time.Sleep(30 * time.Second) // simulated
	for _, tn := range []*testNode{f.third, f.pair[0]} {
		if now, known := tn.state.LeaderTerm(); known || tn.divergence.IsDiverged() {
			t.Fatalf("%s follows %+v or has diverged, although no history has a quorum", tn.cfg.NodeID, now)
		}
	}
	rerun(t, f.pair[1])
	if got := leaderOf(t, f.pair).read(t, "GET balance"); got != "$12\r\nacknowledged\r\n" {
		t.Errorf("GET balance = %q, want acknowledged", got)
	}
	f.checkFound(t)
}

// Two voters were replaced, and return from copies in which they still are a majority. The third belongs to the cluster
// that has replaced them, and must keep serving it.
func TestRemovedMajorityReturns(t *testing.T) { simulate(t, testRemovedMajorityReturns) }
func testRemovedMajorityReturns(t *testing.T) {
	nodes := trio(t)
	pair, third := nodes[:2], nodes[2]
	stopAll(t, pair)
	copies := []*testNode{copyOf(t, pair[0]), copyOf(t, pair[1])}
	rerun(t, pair...)
	writeEverywhere(t, nodes, "SET balance current")
	eventually(t, "the third voter leads", func() bool {
		leader := leaderOf(t, nodes)
		return leader == third || leader.Transfer(background(t), "n3") == nil && leaderOf(t, nodes) == third
	})
	for i, tn := range pair {
		eventually(t, "the voter is removed", func() bool { return third.Leave(background(t), tn.cfg.NodeID) == nil })
		tn.stop(t)
		restoreFrom(t, tn, copies[i])
	}
	rerun(t, pair...)
	leaderOf(t, pair).write(t, "SET balance other")
	time.Sleep(30 * time.Second) // simulated
	if got := third.read(t, "GET balance"); got != "$7\r\ncurrent\r\n" {
		t.Errorf("GET balance = %q, want current", got)
	}
}

// A node that has only ever had the leader's snapshot knows the terms that led to it.
func TestForkIsFoundAfterInstalledSnapshot(t *testing.T) {
	simulate(t, testForkIsFoundAfterInstalledSnapshot)
}
func testForkIsFoundAfterInstalledSnapshot(t *testing.T) {
	nodes := trio(t)
	f := &forkedTrio{pair: nodes[:2], third: nodes[2]}
	writeEverywhere(t, nodes, "SET balance common")
	f.kept = f.third.state.Applied.Index.Load()
	term := f.third.state.Term() + 5
	stopAll(t, nodes)
	copies := []*testNode{copyOf(t, nodes[0]), copyOf(t, nodes[1])}
	rerun(t, f.pair...)
	raiseTerm(t, f.pair, term-1)
	writeEverywhere(t, f.pair, "SET balance abandoned")
	compact(t, nodes[0])
	compact(t, nodes[1])
	raiseTerm(t, f.pair, term)
	rerun(t, f.third)
	f.third.read(t, "GET balance")
	if f.third.state.Applied.Restored.Load() <= f.kept {
		t.Fatal("the third voter has installed no snapshot")
	}
	f.lost = f.third.state.Applied.Restored.Load() - 2 // before the term of the snapshot
	stopAll(t, nodes)
	for i, tn := range f.pair {
		restoreFrom(t, tn, copies[i])
	}
	rerun(t, f.pair...)
	raiseTerm(t, f.pair, term)
	rerun(t, f.third)
	f.checkFound(t)
}

// writeEverywhere writes, and waits until all nodes have applied the write.
func writeEverywhere(t *testing.T, nodes []*testNode, cmd string) {
	t.Helper()
	leaderOf(t, nodes).write(t, cmd)
	for _, tn := range nodes {
		tn.read(t, "GET balance")
	}
}

// raiseTerm transfers leadership until the term is at least want, and returns the term.
func raiseTerm(t *testing.T, nodes []*testNode, want uint64) (term uint64) {
	t.Helper()
	eventually(t, fmt.Sprint("term ", want), func() bool {
		leader := leaderOf(t, nodes)
		if term = leader.state.Term(); term < want {
			next := nodes[(slices.Index(nodes, leader)+1)%len(nodes)]
			_ = leader.Transfer(background(t), next.cfg.NodeID) // repeated if it fails
		}
		return term >= want
	})
	return term
}

// compact takes a snapshot, and deletes all of the log that it covers.
func compact(t *testing.T, tn *testNode) {
	t.Helper()
	must(t, tn.Snapshot(background(t)))
	r := tn.state.Raft.Load()
	_, err := r.Compact(r.SnapshotIndex())
	must(t, err)
}

func stopAll(t *testing.T, nodes []*testNode) {
	for _, tn := range nodes {
		tn.stop(t)
	}
}

// rerun starts stopped nodes again.
func rerun(t *testing.T, nodes ...*testNode) {
	for _, tn := range nodes {
		tn.run(t, tn.cfg.NodeID)
	}
}
