package cluster

import (
	"encoding/binary"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/read"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/task"
)

// othersOf returns the nodes besides one.
func othersOf(nodes []*testNode, one *testNode) (others []*testNode) {
	for _, tn := range nodes {
		if tn != one {
			others = append(others, tn)
		}
	}
	return others
}

// fastReadIndex returns the index that a node gives a follower whose term is later than its own by
// the given amount.
func (tn *testNode) fastReadIndex(follower string, later int) (index uint64, answers bool) {
	term := tn.state.Raft.Load().CurrentTerm() + uint64(later)
	answer := tn.reader.HandleFastReadIndex(append(binary.LittleEndian.AppendUint64(nil, term), follower...))
	if len(answer) != 24 {
		return 0, false
	}
	return binary.LittleEndian.Uint64(answer[8:]), true
}

func TestFastReadIndex(t *testing.T) { simulate(t, testFastReadIndex) }
func testFastReadIndex(t *testing.T) {
	nodes := trio(t)
	learner := newNode(t, "n4")
	learner.run(t, "n4")
	addMember(t, nodes[0], api.JoinRequest{ID: "n4", Raft: learner.addr, Learner: true})
	leader := leaderOf(t, nodes)
	leader.write(t, "SET k v")
	written, others := leader.machine.Applied().Index, othersOf(nodes, leader)
	voter := others[0].cfg.NodeID
	eventually(t, "a voter gets an index", func() bool {
		index, ok := leaderOf(t, nodes).fastReadIndex(othersOf(nodes, leaderOf(t, nodes))[0].cfg.NodeID, 0)
		if ok && index < written {
			t.Fatalf("index %d after a write at %d", index, written)
		}
		return ok
	})
	for _, tt := range []struct {
		name     string
		asked    *testNode
		follower string
		later    int
	}{
		{"a later term", leader, voter, 1},
		{"an earlier term", leader, voter, -1},
		{"a learner", leader, "n4", 0},
		{"no member", leader, "n9", 0},
		{"no node", leader, "", 0},
		{"the leader itself", leader, leader.cfg.NodeID, 0},
		{"a follower is asked", others[1], voter, 0},
	} {
		if _, ok := tt.asked.fastReadIndex(tt.follower, tt.later); ok {
			t.Errorf("%s: there is an answer", tt.name)
		}
	}
	if got := learner.read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("the learner reads %q", got)
	}

	fourth := newNode(t, "n5")
	fourth.run(t, "n5")
	addMember(t, leader, api.JoinRequest{ID: "n5", Raft: fourth.addr})
	leader = leaderOf(t, append(nodes, fourth))
	eventually(t, "four vote", func() bool { return len(leader.state.Voters()) == 4 })
	if _, ok := leader.fastReadIndex(othersOf(nodes, leader)[0].cfg.NodeID, 0); ok {
		t.Error("two of four voters are taken for a majority")
	}
}

// The last entry of an idle cluster may be a configuration. A node restored from a snapshot never
// applies it, so it must not be asked to wait for that index.
func TestFollowerReadsAfterASnapshotOfAConfiguration(t *testing.T) {
	simulate(t, testFollowerReadsAfterASnapshotOfAConfiguration)
}
func testFollowerReadsAfterASnapshotOfAConfiguration(t *testing.T) {
	nodes := trio(t)
	leader := leaderOf(t, nodes)
	leader.write(t, "SET k v")
	follower := othersOf(nodes, leader)[0]
	id := follower.cfg.NodeID
	r := leader.state.Raft.Load()
	for _, s := range leader.state.Servers() {
		if string(s.ID) == id {
			must(t, r.AddVoter(s.ID, s.Address, 0, replica.AdminTimeout).Error())
		}
	}
	must(t, follower.state.AwaitApplied(background(t), r.LastIndex()))
	must(t, follower.Snapshot(background(t)))
	follower.stop(t)
	follower.run(t, id)
	eventually(t, "it votes", follower.cloneGuard.Votes)
	if got := follower.read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("got %q", got)
	}
}

// A reader's request to advance the log clock survives a leader change.
func TestWantedTimeOutlastsARound(t *testing.T) { simulate(t, testWantedTimeOutlastsARound) }
func testWantedTimeOutlastsARound(t *testing.T) {
	nodes := trio(t)
	nodes[2].read(t, "GET k")
	nodes[0].stop(t)
	nodes[1].stop(t)
	r := nodes[2].reader
	wanted := r.Machine.Now() + 60_000
	task.StoreMax(&r.WantedLogClock, wanted)
	if r.FollowerRound(new(read.Round)) == nil {
		t.Fatal("a round has succeeded without a leader")
	}
	eventually(t, "the time is still wanted", func() bool { return r.WantedLogClock.Load() == wanted })
}

// A sole voter confirms reads by itself. That must end as soon as there is a second voter.
func TestSoleVoterReadsUntilAnotherJoins(t *testing.T) {
	simulate(t, testSoleVoterReadsUntilAnotherJoins)
}
func testSoleVoterReadsUntilAnotherJoins(t *testing.T) {
	a, b := newNode(t, "n1"), newNode(t, "n2")
	a.run(t, "n1")
	a.write(t, "SET k v")
	for range 2 {
		_, err := a.ReadBarrier(background(t))
		must(t, err)
	}
	b.run(t, "n2")
	addMember(t, a, api.JoinRequest{ID: "n2", Raft: b.addr})
	eventually(t, "two vote", func() bool { return len(a.state.Voters()) == 2 })
	b.trans.Close()
	if _, err := a.ReadBarrier(background(t)); err == nil {
		t.Error("one of two voters confirmed a read by itself")
	}
}

// The only voter confirms its own reads, but no longer once it has added a second.
func TestSoleVoterNeedsItsNewPeer(t *testing.T) { simulate(t, testSoleVoterNeedsItsNewPeer) }
func testSoleVoterNeedsItsNewPeer(t *testing.T) {
	first, second := newNode(t, "n1"), newNode(t, "n2")
	first.run(t, "n1")
	second.run(t, "n2")
	first.write(t, "SET k v")
	for range 3 {
		first.read(t, "GET k")
	}
	addMember(t, first, api.JoinRequest{ID: "n2", Raft: second.addr})
	eventually(t, "two voters", func() bool { return len(first.state.Voters()) == 2 })
	second.stop(t)
	if _, err := first.ReadBarrier(background(t)); err == nil {
		t.Error("one of two voters has confirmed a read")
	}
}
