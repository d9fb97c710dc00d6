package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/fsm/feature"
)

// copyOf returns a node, not started, with a copy of the data directory of a stopped one.
func copyOf(t *testing.T, tn *testNode) *testNode {
	t.Helper()
	twin := newNode(t, "n3")
	twin.wait = tn.wait
	if err := os.CopyFS(twin.dir, os.DirFS(tn.dir)); err != nil {
		t.Fatal(err)
	}
	return twin
}

// restoreFrom replaces the data directory of a stopped node with another node's.
func restoreFrom(t *testing.T, tn, from *testNode) {
	t.Helper()
	if err := errors.Join(os.RemoveAll(tn.dir), os.CopyFS(tn.dir, os.DirFS(from.dir))); err != nil {
		t.Fatal(err)
	}
}

// IsBehind reports whether a node abstains because it has lost data that it once had.
func (tn *testNode) isBehind() bool {
	return tn.candidacy.Active()[replica.IsBehind]
}

// awaitStartsKnown waits until every node knows the current start of each peer.
func awaitStartsKnown(t *testing.T, nodes []*testNode) {
	t.Helper()
	eventually(t, "starts are in force", func() bool {
		for _, tn := range nodes {
			if len(tn.cloneGuard.Known()) < len(nodes)-1 {
				return false
			}
		}
		return true
	})
}

// Two processes on copies of one data directory would be one voter with two votes. Only one may
// take part; the other exits with an explanation.
func TestTwoProcessesOfOneNode(t *testing.T) {
	t.Parallel()
	for _, oneDown := range []bool{false, true} {
		t.Run(fmt.Sprint("one more member down ", oneDown), simulated(func(t *testing.T) {
			nodes := trio(t)
			awaitStartsKnown(t, nodes)
			nodes[2].stop(t)
			twin := copyOf(t, nodes[2])
			if oneDown {
				nodes[1].stop(t)
			}
			nodes[2].run(t, "n3")
			twin.run(t, "n3")
			var loser, winner *testNode
			var err error
			select {
			case err = <-nodes[2].Fatal():
				loser, winner = nodes[2], twin
			case err = <-twin.Fatal():
				loser, winner = twin, nodes[2]
			case <-background(t).Done():
				t.Fatal("both go on")
			}
			if !strings.Contains(err.Error(), "another process runs as node n3") || !strings.Contains(err.Error(), winner.addr) || strings.Contains(err.Error(), "\n") {
				t.Errorf("it ended with %v", err)
			}
			if loser.trans.Admitted() {
				t.Error("the one that ended took part")
			}
			loser.stop(t)
			leaderOf(t, []*testNode{nodes[0], nodes[1], winner}).write(t, "SET k v")
			if oneDown {
				nodes[1].run(t, "n2")
			}
			if got := winner.read(t, "GET k"); got != "$1\r\nv\r\n" {
				t.Errorf("GET k = %q", got)
			}
		}))
	}
}

// A node restored from an older copy lacks entries that it acknowledged, so it cannot vote until a
// leader elected without it has caught it up. Here another member is down, so there is no leader
// until that member returns.
func TestOlderCopyHasNoVote(t *testing.T) { simulate(t, testOlderCopyHasNoVote) }
func testOlderCopyHasNoVote(t *testing.T) {
	nodes := trio(t)
	awaitStartsKnown(t, nodes)
	nodes[2].stop(t)
	old := copyOf(t, nodes[2])
	nodes[2].run(t, "n3")
	leaderOf(t, nodes).write(t, "SET k v")
	nodes[2].read(t, "GET k")
	commit := nodes[0].state.Raft.Load().CommitIndex()
	eventually(t, "n1 knows how far n3 is", func() bool {
		return nodes[0].cloneGuard.Known()["n3"].Commit >= commit
	})
	nodes[1].stop(t)
	nodes[2].stop(t)
	restoreFrom(t, nodes[2], old)
	nodes[2].run(t, "n3")
	eventually(t, "n3 knows that it has an older copy", func() bool { return nodes[2].isBehind() })
	soon, cancel := context.WithTimeout(background(t), time.Second)
	defer cancel()
	if _, err := nodes[0].ReadBarrier(soon); err == nil {
		t.Error("n1 leads by the vote of an older copy")
	}
	if nodes[2].trans.Admitted() {
		t.Error("the older copy takes part")
	}
	for _, m := range nodes[0].Status(background(t)).Nodes {
		if m.Voter != (m.ID != "n3") {
			t.Errorf("%s: voter %v", m.ID, m.Voter)
		}
	}
	nodes[1].run(t, "n2")
	leaderOf(t, nodes[:2])
	eventually(t, "n3 votes again", func() bool { return nodes[2].cloneGuard.Votes() })
	if got := nodes[2].read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET k = %q", got)
	}
}

// A voter probes an older copy's address for a rival each time it refuses the copy's claim. The
// probe must not trigger the next claim, or both nodes spin until there is a leader.
func TestOlderCopyDoesNotSpin(t *testing.T) { simulate(t, testOlderCopyDoesNotSpin) }
func testOlderCopyDoesNotSpin(t *testing.T) {
	const window, maxDials = 2 * time.Second, 20
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	var dials atomic.Int64
	nodes[0].onDial = func(addr string) {
		if addr == nodes[2].addr {
			dials.Add(1)
			time.Sleep(time.Millisecond) // lets the clock advance even if they spin
		}
	}
	startTrio(t, nodes)
	awaitStartsKnown(t, nodes)
	nodes[2].stop(t)
	old := copyOf(t, nodes[2])
	nodes[2].run(t, "n3")
	knownTo(t, nodes[2], nodes)
	nodes[1].stop(t)
	nodes[2].stop(t)
	restoreFrom(t, nodes[2], old)
	nodes[2].run(t, "n3")
	eventually(t, "n3 knows that it has an older copy", nodes[2].isBehind)
	before := dials.Load()
	time.Sleep(window)
	if got := dials.Load() - before; got > maxDials {
		t.Errorf("n1 dialed n3 %d times in %s, want at most %d", got, window, maxDials)
	}
}

// A restored node that has caught up is a full member, even to a peer that was down meanwhile and
// remembers a later start.
func TestOlderCopyLeadsReturningMember(t *testing.T) { simulate(t, testOlderCopyLeadsReturningMember) }
func testOlderCopyLeadsReturningMember(t *testing.T) {
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3"), newNode(t, "n4"), newNode(t, "n5")}
	startTrio(t, nodes)
	awaitStartsKnown(t, nodes)
	nodes[2].stop(t)
	old := copyOf(t, nodes[2])
	nodes[2].run(t, "n3")
	eventually(t, "n5 knows the new start of n3", func() bool {
		return nodes[4].cloneGuard.IsCurrent("n3", nodes[2].state.Identity().DirName(), nodes[2].trans.Instance())
	})
	nodes[4].stop(t)
	nodes[2].stop(t)
	restoreFrom(t, nodes[2], old)
	nodes[2].run(t, "n3")
	eventually(t, "n3 votes again and leads", func() bool {
		return nodes[2].cloneGuard.Votes() && leaderOf(t, nodes[:4]).Transfer(background(t), "n3") == nil
	})
	nodes[2].write(t, "SET k v")
	nodes[4].run(t, "n5")
	if got := nodes[4].read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET k = %q", got)
	}
}

// A node that was merely down has lost nothing. It must vote immediately, or two healthy nodes of
// three could not elect a leader.
func TestRestartedNodeVotes(t *testing.T) { simulate(t, testRestartedNodeVotes) }
func testRestartedNodeVotes(t *testing.T) {
	nodes := trio(t)
	awaitStartsKnown(t, nodes)
	nodes[2].stop(t)
	for i := range 20 {
		leaderOf(t, nodes[:2]).write(t, fmt.Sprintf("SET k %d", i))
	}
	nodes[1].stop(t)
	nodes[2].run(t, "n3")
	leaderOf(t, []*testNode{nodes[0], nodes[2]})
	if got := nodes[2].read(t, "GET k"); got != "$2\r\n19\r\n" {
		t.Errorf("GET k = %q", got)
	}
	if !nodes[2].cloneGuard.Votes() {
		t.Error("n3 has no vote")
	}
}

// With two voters the restored node must vote, or no leader could be elected. This is safe because
// every majority includes both.
func TestOlderCopyOfTwo(t *testing.T) { simulate(t, testOlderCopyOfTwo) }
func testOlderCopyOfTwo(t *testing.T) {
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n3")}
	nodes[0].run(t, "n1")
	nodes[1].run(t, "n3")
	if err := nodes[0].Join(background(t), api.JoinRequest{ID: "n3", Raft: nodes[1].addr}); err != nil {
		t.Fatal(err)
	}
	awaitStartsKnown(t, nodes)
	nodes[1].stop(t)
	old := copyOf(t, nodes[1])
	nodes[1].run(t, "n3")
	leaderOf(t, nodes).write(t, "SET k v")
	nodes[1].stop(t)
	restoreFrom(t, nodes[1], old)
	nodes[1].run(t, "n3")
	leaderOf(t, nodes).write(t, "SET l w")
	if got := nodes[1].read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET k = %q", got)
	}
}

// Below the cluster version that introduced claims, a node may be downgraded to a binary that makes
// none, so it is not rejected.
func TestStartsBelowTheirVersion(t *testing.T) { simulate(t, testStartsBelowTheirVersion) }
func testStartsBelowTheirVersion(t *testing.T) {
	a := newNode(t, "n1")
	a.maxVersion = feature.CloneGuard - 1
	a.run(t, "n1")
	a.write(t, "SET k v")
	b := newNode(t, "n2")
	b.run(t, "n2")
	if err := a.Join(background(t), api.JoinRequest{ID: "n2", Raft: b.addr}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "n2 votes", b.cloneGuard.Votes)
	if !a.cloneGuard.IsCurrent("n2", b.state.Identity().DirName(), 1) {
		t.Error("another start would be refused")
	}
	a.stop(t)
	a.maxVersion = 0
	a.run(t, "n1")
	eventually(t, "another start is refused", func() bool {
		return !a.cloneGuard.IsCurrent("n2", b.state.Identity().DirName(), 1) && a.cloneGuard.IsCurrent("n2", b.state.Identity().DirName(), b.trans.Instance())
	})
}

// A copy of the first node's directory from before any join knows no other voter and would lead its
// own cluster. Calls from the members make it exit before it serves.
func TestCopyFromBeforeFirstJoin(t *testing.T) { simulate(t, testCopyFromBeforeFirstJoin) }
func testCopyFromBeforeFirstJoin(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	a.write(t, "SET k old")
	a.stop(t)
	old := copyOf(t, a)
	a.run(t, "n1")
	nodes := []*testNode{a, newNode(t, "n2"), newNode(t, "n3")}
	for i, tn := range nodes[1:] {
		id := fmt.Sprint("n", i+2)
		tn.run(t, id)
		if err := a.Join(background(t), api.JoinRequest{ID: id, Raft: tn.addr}); err != nil {
			t.Fatal(err)
		}
	}
	awaitStartsKnown(t, nodes)
	a.write(t, "SET k v")
	a.stop(t)
	restoreFrom(t, a, old)
	a.run(t, "n1")
	select {
	case err := <-a.Fatal():
		if !strings.Contains(err.Error(), "that predates the other members") {
			t.Errorf("it ended with %v", err)
		}
	case <-background(t).Done():
		t.Fatal("it goes on")
	}
	if a.trans.Admitted() {
		t.Error("it led beside the cluster")
	}
}

// Every member that a node knew may have been replaced while it was down. The current members call
// it and report the current voters.
func TestAwayWhileTheOthersWereReplaced(t *testing.T) {
	simulate(t, testAwayWhileTheOthersWereReplaced)
}
func testAwayWhileTheOthersWereReplaced(t *testing.T) {
	nodes := trio(t)
	awaitStartsKnown(t, nodes)
	nodes[2].stop(t)
	fresh := []*testNode{newNode(t, "n4"), newNode(t, "n5")}
	for i, tn := range fresh {
		id := fmt.Sprint("n", i+4)
		tn.run(t, id)
		if err := leaderOf(t, nodes[:2]).Join(background(t), api.JoinRequest{ID: id, Raft: tn.addr}); err != nil {
			t.Fatal(err)
		}
	}
	for i, tn := range nodes[:2] {
		if err := fresh[0].Leave(background(t), fmt.Sprint("n", i+1)); err != nil {
			t.Fatal(err)
		}
		tn.stop(t)
	}
	leaderOf(t, fresh).write(t, "SET k v")
	nodes[2].run(t, "n3")
	if got := nodes[2].read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET k = %q", got)
	}
	fresh[0].stop(t)
	leaderOf(t, []*testNode{fresh[1], nodes[2]}).write(t, "SET k w")
}
