package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
)

// farRoundTrip is the round trip between regions in these tests.
const farRoundTrip = 70 * time.Millisecond

// twoRegions starts voters n1 to n3 in one region, and learner n4 in another.
func twoRegions(t *testing.T) (voters []*testNode, learner *testNode) {
	t.Helper()
	return twoRegionsIn(t, newWorld(t, farRoundTrip))
}

func twoRegionsIn(t *testing.T, w *world) (voters []*testNode, learner *testNode) {
	t.Helper()
	primary := w.newRegion()
	voters = []*testNode{primary.newNode("n1"), primary.newNode("n2"), primary.newNode("n3")}
	startTrio(t, voters)
	learner = w.newRegion().newNode("n4")
	learner.isLearner = true
	learner.run(t, "n4", voters[1].addr)
	eventually(t, "the learner has a recovery point", func() bool { return learner.RecoveryPoint().Known })
	return voters, learner
}

// recoveryPointAt returns the recovery point of n4 in tn's status.
func recoveryPointAt(t *testing.T, tn *testNode) api.RecoveryPoint {
	t.Helper()
	nodes := tn.Status(background(t)).Nodes
	return nodes[slices.IndexFunc(nodes, func(m api.MemberStatus) bool { return m.ID == "n4" })].RecoveryPoint
}

func TestLearnerInSharedJoinList(t *testing.T) {
	for name, voters := range map[string]int{"one voter": 1, "three voters": 3} {
		t.Run(name, simulated(func(t *testing.T) {
			var nodes []*testNode
			var join []string
			for i := range voters + 2 {
				tn := newNode(t, fmt.Sprint("n", i+1))
				tn.isLearner = i < 2 // the smallest IDs
				nodes, join = append(nodes, tn), append(join, tn.addr)
			}
			if voters > 1 {
				join = append(join, fmt.Sprint("expect=", voters))
			}
			for i, tn := range nodes {
				tn.run(t, fmt.Sprint("n", i+1), join...)
			}
			eventually(t, "all have joined", func() bool {
				return len(nodes[2].state.Voters()) == voters && nodes[0].RecoveryPoint().Known && nodes[1].RecoveryPoint().Known
			})
			time.Sleep(2 * time.Second)
			if got := nodes[2].state.Voters(); slices.Contains(got, "n1") || slices.Contains(got, "n2") {
				t.Errorf("voters = %v, want no learner", got)
			}
		}))
	}
}

func TestLearnersNeverBootstrap(t *testing.T) { simulate(t, testLearnersNeverBootstrap) }
func testLearnersNeverBootstrap(t *testing.T) {
	a, b, fresh := newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")
	a.isLearner, b.isLearner = true, true
	a.run(t, "n1", b.addr)
	b.run(t, "n2", a.addr)
	fresh.run(t, "n3")
	if reply, err := a.do(0, words("SET k v")); err == nil {
		t.Errorf("SET = %q, want an error", reply)
	}
	if err := a.Join(background(t), api.JoinRequest{ID: "n3", Raft: fresh.addr}); err == nil {
		t.Error("a learner without a cluster added a node")
	}
	for _, tn := range []*testNode{a, b, fresh} {
		if got := tn.state.Identity().State; got != datadir.Uninitialized {
			t.Errorf("%s: state = %s, want uninitialized", tn.cfg.NodeID, got)
		}
	}
}

func TestOperatorMakesLearnerAVoter(t *testing.T) { simulate(t, testOperatorMakesLearnerAVoter) }
func testOperatorMakesLearnerAVoter(t *testing.T) {
	voters, learner := twoRegions(t)
	addMember(t, voters[0], api.JoinRequest{ID: "n4", Raft: learner.addr})
	learner.stop(t)
	learner.run(t, "n4", voters[1].addr)
	learner.read(t, "GET k")
	if got := learner.state.Voters(); len(got) != 4 || learner.RecoveryPoint().Known {
		t.Errorf("voters = %v and recovery point = %v, want four voters and none", got, learner.RecoveryPoint())
	}
}

func TestRecoveryPoint(t *testing.T) { simulate(t, testRecoveryPoint) }
func testRecoveryPoint(t *testing.T) {
	voters, learner := twoRegions(t)
	time.Sleep(2 * time.Second)
	last := voters[0].state.Raft.Load().LastIndex()
	for range 10 {
		for _, tn := range append(voters[:3:3], learner) {
			if got := recoveryPointAt(t, tn); !got.Known || got.Age < farRoundTrip || got.Age > 500*time.Millisecond {
				t.Fatalf("idle, at %s: %+v, want between a round trip and 500ms", tn.cfg.NodeID, got)
			}
		}
	}
	if got := voters[0].state.Raft.Load().LastIndex(); got != last {
		t.Errorf("the idle log grew from %d to %d", last, got)
	}

	learner.region.cut.Store(true)
	voters[0].write(t, "SET missing 1")
	acknowledged := time.Now()
	time.Sleep(5 * time.Second)
	check := func(when string, tn *testNode) {
		t.Helper()
		least := time.Since(acknowledged)
		got := recoveryPointAt(t, tn)
		if most := time.Since(acknowledged) + 600*time.Millisecond; !got.Known || got.Age < least || got.Age > most {
			t.Errorf("%s, at %s: %+v, want between %v and %v", when, tn.cfg.NodeID, got, least, most)
		}
	}
	check("cut off", voters[0])
	check("cut off", learner)
	for _, tn := range []*testNode{learner, voters[2]} {
		tn.stop(t)
		time.Sleep(time.Second)
		tn.run(t, tn.cfg.NodeID, voters[1].addr)
		eventually(t, "a recovery point after the restart", func() bool { return recoveryPointAt(t, tn).Known })
		check("restarted", tn)
	}

	learner.region.cut.Store(false)
	eventually(t, "the learner catches up", func() bool { return recoveryPointAt(t, voters[0]).Age < 500*time.Millisecond })
	if _, err := os.Stat(filepath.Join(voters[0].dir, datadir.RecoveryPointFile)); err == nil {
		t.Error("a voter stores a recovery point")
	}
}

func TestStoredRecoveryPointIsChecked(t *testing.T) { simulate(t, testStoredRecoveryPointIsChecked) }
func testStoredRecoveryPointIsChecked(t *testing.T) {
	voters, learner := twoRegions(t)
	learner.region.cut.Store(true)
	learner.stop(t)
	good, err := datadir.ReadRecoveryPoint(learner.dir)
	if err != nil {
		t.Fatal(err)
	}
	for name, p := range map[string]datadir.RecoveryPoint{
		"another cluster": {Cluster: "other", Time: good.Time, Index: good.Index},
		"a shorter log":   {Cluster: good.Cluster, Time: good.Time, Index: good.Index + 100},
		"a later clock":   {Cluster: good.Cluster, Time: good.Time.Add(time.Hour), Index: good.Index},
	} {
		dir, err := datadir.Open(learner.dir, "n4")
		if err == nil {
			err = dir.SaveRecoveryPoint(p)
			dir.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		learner.run(t, "n4", voters[1].addr)
		if got := learner.RecoveryPoint(); got.Known {
			t.Errorf("%s: %+v, want unknown", name, got)
		}
		learner.stop(t)
	}
}
