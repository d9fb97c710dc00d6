package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
)

// wantSpent checks that err rejects an ID as permanently used.
func wantSpent(t *testing.T, what string, err error) {
	t.Helper()
	var refused *api.RefusedError
	if !errors.As(err, &refused) || !refused.Final || !strings.Contains(err.Error(), "used once") || strings.Contains(err.Error(), "\n") {
		t.Errorf("%s: %v, want a final refusal, in one line", what, err)
	}
}

// trioBelow is like trio, but the cluster has an older version.
func trioBelow(t *testing.T, version uint64) []*testNode {
	t.Helper()
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	for i, tn := range nodes {
		tn.maxVersion = version - 1
		tn.run(t, fmt.Sprint("n", i+1))
		if i > 0 {
			if err := nodes[0].Join(background(t), api.JoinRequest{ID: fmt.Sprint("n", i+1), Raft: tn.addr}); err != nil {
				t.Fatal(err)
			}
		}
	}
	return nodes
}

// Below feature.ReusedNodeIDs an ID is never reused. Otherwise a new node could take the ID of a
// node that was removed while down. If the old directory then restarted, two nodes would be one
// voter, and entries acknowledged by the old node could be lost.
func TestIDOfRemovedNodeIsSpent(t *testing.T) { simulate(t, testIDOfRemovedNodeIsSpent) }
func testIDOfRemovedNodeIsSpent(t *testing.T) {
	nodes := trioBelow(t, feature.ReusedNodeIDs)
	nodes[2].stop(t)
	if err := nodes[0].Leave(background(t), "n3"); err != nil {
		t.Fatal(err)
	}
	fresh := newNode(t, "n3")
	fresh.run(t, "n3")
	for _, tn := range nodes[:2] {
		wantSpent(t, "asked at "+tn.cfg.NodeID, tn.Join(background(t), api.JoinRequest{ID: "n3", Raft: fresh.addr}))
	}
	if got := fresh.state.Identity().State; got != datadir.Uninitialized {
		t.Errorf("the one that was refused is %s, want %s", got, datadir.Uninitialized)
	}
	if err := nodes[0].Snapshot(background(t)); err != nil {
		t.Fatal(err)
	}
	if err := nodes[0].Transfer(background(t), "n2"); err != nil {
		t.Fatal(err)
	}
	nodes[0].stop(t)
	nodes[0].run(t, "n1") // which begins with the snapshot
	leaderOf(t, nodes[:2])
	wantSpent(t, "after a restart", nodes[0].Join(background(t), api.JoinRequest{ID: "n3", Raft: fresh.addr}))
	// The old one is not admitted again either.
	nodes[2].run(t, "n3", nodes[0].addr)
	wantSpent(t, "the old one", nodes[0].Join(background(t), api.JoinRequest{ID: "n3", Raft: nodes[2].addr}))
	eventually(t, "the old one knows that it was removed", func() bool { return nodes[2].state.Identity().State == datadir.Left })
	n4 := newNode(t, "n4")
	n4.run(t, "n4")
	if err := nodes[0].Join(background(t), api.JoinRequest{ID: "n4", Raft: n4.addr}); err != nil {
		t.Errorf("under an id of its own: %v", err)
	}
}

// From feature.ReusedNodeIDs on, a node that lost its disk can rejoin under its ID as a new
// incarnation. A member that was down meanwhile accepts the new incarnation, and the old directory
// can never return.
func TestMemberReturnsEmpty(t *testing.T) { simulate(t, testMemberReturnsEmpty) }
func testMemberReturnsEmpty(t *testing.T) {
	nodes := trio(t)
	n4 := newNode(t, "n4")
	n4.run(t, "n4")
	if err := leaderOf(t, nodes).Join(background(t), api.JoinRequest{ID: "n4", Raft: n4.addr}); err != nil {
		t.Fatal(err)
	}
	awaitStartsKnown(t, append(slices.Clone(nodes), n4))
	n4.stop(t)
	nodes[2].stop(t)
	rest := nodes[:2]
	wantGone := func(what string, err error) {
		t.Helper()
		if err == nil || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v", what, err)
		}
	}
	fresh := newNode(t, "n3")
	fresh.run(t, "n3")
	wantGone("before RAFT.LEAVE", nodes[0].Join(background(t), api.JoinRequest{ID: "n3", Raft: fresh.addr}))
	n4.run(t, "n4") // three of four can change the members
	if err := nodes[0].Leave(background(t), "n3"); err != nil {
		t.Fatal(err)
	}
	n4.stop(t)
	if err := nodes[0].Join(background(t), api.JoinRequest{ID: "n3", Raft: fresh.addr}); err != nil {
		t.Fatal(err)
	}
	leaderOf(t, rest).write(t, "SET k v")
	if m, _ := nodes[0].machine.Member("n3"); system.Incarnation(m.Dir) == 0 || m.Dir != fresh.state.Identity().DirName() {
		t.Errorf("n3 is in as %+v", m)
	}
	n4.run(t, "n4")
	rest[0].stop(t) // so n4 is needed by n2 and the new n3
	leaderOf(t, []*testNode{rest[1], n4, fresh}).write(t, "SET k w")
	rest[0].run(t, "n1")
	last := nodes[2].state.Raft.Load().LastIndex()
	nodes[2].run(t, "n3", rest[0].addr)
	eventually(t, "the old one knows that it was removed", func() bool { return nodes[2].state.Identity().State == datadir.Left })
	if got := nodes[2].state.Raft.Load().LastIndex(); got != last {
		t.Errorf("the old one's log went on from %d to %d", last, got)
	}
	wantGone("the old one", rest[1].Join(background(t), api.JoinRequest{ID: "n3", Raft: nodes[2].addr}))
	if got := fresh.read(t, "GET k"); got != "$1\r\nw\r\n" {
		t.Errorf("GET k = %q", got)
	}
}

// An interrupted join can be repeated by the same data directory, but by no other. After
// RAFT.LEAVE has cancelled it, no data directory can repeat it below
// feature.ReusedNodeIDs.
func TestInterruptedJoin(t *testing.T) { simulate(t, testInterruptedJoin) }
func testInterruptedJoin(t *testing.T) {
	a, b, c := newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")
	a.maxVersion, b.maxVersion, c.maxVersion = feature.ReusedNodeIDs-1, feature.ReusedNodeIDs-1, feature.ReusedNodeIDs-1
	a.run(t, "n1")
	b.run(t, "n2")
	c.run(t, "n3")
	a.write(t, "SET k v")
	// What a join logs before it changes the configuration.
	for _, tn := range []*testNode{b, c} {
		if err := a.proposer.ProposeSystem(background(t), system.MemberSet(tn.state.Self())); err != nil {
			t.Fatal(err)
		}
	}
	other := newNode(t, "n2")
	other.run(t, "n2")
	err := a.Join(background(t), api.JoinRequest{ID: "n2", Raft: other.addr})
	var refused *api.RefusedError
	if !errors.As(err, &refused) || !refused.Final || !strings.Contains(err.Error(), "in use") {
		t.Errorf("another directory under the id of a join that was cut off: %v, want a final refusal", err)
	}
	if got := other.state.Identity().State; got != datadir.Uninitialized {
		t.Errorf("the one that was refused is %s, want %s", got, datadir.Uninitialized)
	}
	if _, err := a.admin.Invite(background(t), api.JoinRequest{ID: "n2", Raft: b.addr}, false); err != nil {
		t.Fatal(err)
	}
	if err := a.Join(background(t), api.JoinRequest{ID: "n2", Raft: b.addr}); err != nil {
		t.Errorf("the same directory: %v", err)
	}
	if err := a.Leave(background(t), "n3"); err != nil {
		t.Fatal(err)
	}
	wantSpent(t, "a join that was called off", a.Join(background(t), api.JoinRequest{ID: "n3", Raft: c.addr}))
	c.stop(t)
	c.run(t, "n3", a.addr)
	select {
	case err := <-c.Fatal():
		if !strings.Contains(err.Error(), "used once") {
			t.Errorf("the node that asks for admission ended with %v", err)
		}
	case <-background(t).Done():
		t.Error("the node goes on asking")
	}
}

// A departed node is not brought back by later entries, whether an address announcement or a join
// decided earlier.
func TestDepartedNodeStaysOut(t *testing.T) { simulate(t, testDepartedNodeStaysOut) }
func testDepartedNodeStaysOut(t *testing.T) {
	nodes := trio(t)
	m, _ := nodes[0].machine.Member("n3")
	if err := nodes[0].Leave(background(t), "n3"); err != nil {
		t.Fatal(err)
	}
	err := nodes[0].proposer.ProposeSystem(background(t), system.MemberSet(m))
	var refused *api.RefusedError
	if !errors.As(err, &refused) || !strings.Contains(err.Error(), "used once") {
		t.Errorf("an announcement that came too late: %v, want a refusal", err)
	}
	if _, back := nodes[0].machine.Member("n3"); back {
		t.Error("n3 is a member again")
	}
}

// If a removal was interrupted between the log and the configuration, the leader finishes
// it, even if that is the removed node itself.
func TestInterruptedRemoval(t *testing.T) { simulate(t, testInterruptedRemoval) }
func testInterruptedRemoval(t *testing.T) {
	nodes := trio(t)
	if err := nodes[0].proposer.ProposeSystem(background(t), system.MemberLeft("n3")); err != nil {
		t.Fatal(err)
	}
	eventually(t, "n3 is out of the configuration", func() bool { return !nodes[0].state.InConfig("n3") })
	eventually(t, "n3 knows", func() bool { return nodes[2].state.Identity().State == datadir.Left })
	if err := nodes[0].proposer.ProposeSystem(background(t), system.MemberLeft("n1")); err != nil {
		t.Fatal(err)
	}
	eventually(t, "n1 knows", func() bool { return nodes[0].state.Identity().State == datadir.Left })
	leaderOf(t, nodes[1:2]).write(t, "SET k v")
}

// A directory with a member's ID that is not the member's own gets no Raft traffic, and its address
// is ignored.
func TestOtherDirectoryUnderAMembersID(t *testing.T) { simulate(t, testOtherDirectoryUnderAMembersID) }
func testOtherDirectoryUnderAMembersID(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v")
	nodes[2].stop(t)
	stray := newNode(t, "n3")
	if err := os.CopyFS(stray.dir, os.DirFS(nodes[2].dir)); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(stray.dir, datadir.IdentityFile)
	id, err := datadir.ReadIdentity(file)
	id.UUID = "another"
	if err == nil {
		err = errors.Join(datadir.WriteIdentity(file, id), os.Remove(filepath.Join(stray.dir, datadir.LockFile)))
	}
	if err != nil {
		t.Fatal(err)
	}
	stray.run(t, "n3", nodes[0].addr)
	r := stray.state.Raft.Load()
	last := r.LastIndex()
	eventually(t, "it knows that it is no member", func() bool {
		nodes[0].write(t, "SET k w")
		return stray.state.Identity().State == datadir.Left
	})
	if got := r.LastIndex(); got != last {
		t.Errorf("its log went on from %d to %d", last, got)
	}
	for _, tn := range nodes[:2] {
		if addr, _ := tn.book.Address("n3"); addr != nodes[2].addr {
			t.Errorf("%s has %s for n3's address, want %s", tn.cfg.NodeID, addr, nodes[2].addr)
		}
	}
	stray.stop(t)
	nodes[2].run(t, "n3")
	if got := nodes[2].read(t, "GET k"); got != "$1\r\nw\r\n" {
		t.Errorf("GET on the right one = %q", got)
	}
}

// The entry that admits the node after the first invitation may commit after the second one.
func TestRepeatedInvitationKeepsIncarnation(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		leader := nodes[0]
		must(t, leader.Leave(background(t), "n3"))
		nodes[2].stop(t)
		fresh := newNode(t, "n3")
		fresh.run(t, "n3")
		var dirs [2]string
		for i := range dirs {
			member, err := leader.admin.Invite(background(t), api.JoinRequest{ID: "n3", Raft: fresh.addr}, false)
			must(t, err)
			dirs[i] = member.Dir
			leader.write(t, "INCR n")
		}
		if dirs[0] != dirs[1] {
			t.Errorf("the node's directory changed from %s to %s", dirs[0], dirs[1])
		}
	})
}
