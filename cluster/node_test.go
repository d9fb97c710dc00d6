package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
)

func TestUninitializedServesStandalone(t *testing.T) { simulate(t, testUninitializedServesStandalone) }
func testUninitializedServesStandalone(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	if got := a.read(t, "GET k"); got != "$-1\r\n" {
		t.Errorf("GET on an uninitialized node = %q, want null", got)
	}
	if got := a.state.Identity().State; got != datadir.Uninitialized {
		t.Errorf("state after a read = %s, want uninitialized", got)
	}
	if got := a.write(t, "SET k v"); got != "+OK\r\n" {
		t.Errorf("SET = %q", got)
	}
	if got := a.state.Identity().State; got != datadir.Bootstrapper {
		t.Errorf("state after a write = %s, want bootstrapped", got)
	}
	if got := a.read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET = %q", got)
	}
}

func TestRestartKeepsWrites(t *testing.T) { simulate(t, testRestartKeepsWrites) }
func testRestartKeepsWrites(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	for i := range 50 {
		a.write(t, fmt.Sprintf("SET k%d %d", i, i))
	}
	if err := a.Snapshot(background(t)); err != nil {
		t.Fatal(err)
	}
	a.write(t, "SET after snapshot")
	a.stop(t)
	a.run(t, "n1")
	for i := range 50 {
		want := fmt.Sprintf("$%d\r\n%d\r\n", len(fmt.Sprint(i)), i)
		if got := a.read(t, fmt.Sprintf("GET k%d", i)); got != want {
			t.Errorf("GET k%d = %q, want %q", i, got, want)
		}
	}
	if got := a.read(t, "GET after"); got != "$8\r\nsnapshot\r\n" {
		t.Errorf("GET after = %q", got)
	}
}

// The last entry that a snapshot covers stays in the log. Without it, a follower that has
// later entries which were never committed would refuse its leader's entries forever:
// Raft compares the term of the entry before them, and looks for it only in the log.
func TestSnapshotKeepsTheEntryItEndsWith(t *testing.T) {
	simulate(t, testSnapshotKeepsTheEntryItEndsWith)
}
func testSnapshotKeepsTheEntryItEndsWith(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	for i := range 3 {
		a.write(t, fmt.Sprintf("SET k %d", i))
		if err := a.Snapshot(background(t)); err != nil {
			t.Fatal(err)
		}
		r := a.state.Raft.Load()
		first, err := r.Logs.FirstIndex()
		if err != nil {
			t.Fatal(err)
		}
		if got, want := fmt.Sprint(first), r.Stats()["last_snapshot_index"]; got != want || want == "0" {
			t.Errorf("the log begins at %s, want %s, where the snapshot ends", got, want)
		}
	}
}

func TestThreeNodesReplicateAndReadAnywhere(t *testing.T) {
	simulate(t, testThreeNodesReplicateAndReadAnywhere)
}
func testThreeNodesReplicateAndReadAnywhere(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v")
	for _, tn := range nodes {
		if got := tn.read(t, "GET k"); got != "$1\r\nv\r\n" {
			t.Errorf("%s: GET k = %q", tn.cfg.NodeID, got)
		}
		if got := len(tn.Members()); got != 3 {
			t.Errorf("%s: %d members, want 3", tn.cfg.NodeID, got)
		}
	}
	_, err := nodes[1].do(0, words("SET k w"))
	var moved *api.NotLeaderError
	if !errors.As(err, &moved) || moved.Leader.ID != "n1" || moved.Leader.RESP != "127.0.0.1:61" {
		t.Errorf("write on a follower: %v, want NotLeaderError with n1's addresses", err)
	}
}

func TestFollowerReadSeesEveryAcknowledgedWrite(t *testing.T) {
	simulate(t, testFollowerReadSeesEveryAcknowledgedWrite)
}
func testFollowerReadSeesEveryAcknowledgedWrite(t *testing.T) {
	nodes := trio(t)
	for i := range 100 {
		nodes[0].write(t, fmt.Sprintf("SET k %d", i))
		want := fmt.Sprintf("$%d\r\n%d\r\n", len(fmt.Sprint(i)), i)
		if got := nodes[1+i%2].read(t, "GET k"); got != want {
			t.Fatalf("read after write %d on a follower = %q, want %q", i, got, want)
		}
	}
}

func TestTransferAndForward(t *testing.T) { simulate(t, testTransferAndForward) }
func testTransferAndForward(t *testing.T) {
	nodes := trio(t)
	for round, to := range []int{1, 2, 0, 1} {
		id := fmt.Sprintf("n%d", to+1)
		// This node need not be the leader.
		if err := nodes[round%3].Transfer(background(t), id); err != nil {
			t.Fatalf("transfer to %s: %v", id, err)
		}
		eventually(t, id+" leads", func() bool { _, ok := nodes[to].leadership.Serving(); return ok })
		nodes[to].write(t, fmt.Sprintf("SET round %d", round))
		other := nodes[(to+1)%3]
		eventually(t, "the follower knows", func() bool { m, self, ok := other.Leader(); return ok && !self && m.ID == id })
		reply, err := other.Forward(background(t), api.Caller{Proto: 2}, words("GETSET round x"))
		if err != nil || string(reply) != fmt.Sprintf("$1\r\n%d\r\n", round) {
			t.Errorf("forwarded GETSET = %q, %v", reply, err)
		}
	}
}

func TestJoinRefusals(t *testing.T) { simulate(t, testJoinRefusals) }
func testJoinRefusals(t *testing.T) {
	nodes := trio(t)
	lone := newNode(t, "n4")
	lone.run(t, "n4")
	lone.write(t, "SET mine 1")
	unused := freeAddr()
	tests := []struct {
		name string
		at   *testNode
		req  api.JoinRequest
		want string
	}{
		{"node with state", nodes[0], api.JoinRequest{ID: "n4", Raft: lone.addr}, "n4 already holds cluster"},
		{"wrong id", nodes[0], api.JoinRequest{ID: "n9", Raft: lone.addr}, `is "n4", not "n9"`},
		{"unreachable", nodes[1], api.JoinRequest{ID: "n5", Raft: unused}, "cannot reach"},
		{"no port", nodes[0], api.JoinRequest{ID: "n5", Raft: "localhost"}, "bad Raft address"},
		{"own id", nodes[0], api.JoinRequest{ID: "n1", Raft: nodes[0].addr}, "in use"},
		{"id in use elsewhere", nodes[0], api.JoinRequest{ID: "n2", Raft: nodes[2].addr}, `is "n3", not "n2"`},
	}
	for _, tt := range tests {
		err := tt.at.Join(background(t), tt.req)
		var refused *api.RefusedError
		if !errors.As(err, &refused) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want a refusal with %q", tt.name, err, tt.want)
		}
	}
	nodes[0].write(t, "SET still works")
	if got := lone.read(t, "GET mine"); got != "$1\r\n1\r\n" {
		t.Errorf("the refused node's data: %q", got)
	}
}

func TestLeave(t *testing.T) { simulate(t, testLeave) }
func testLeave(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v")
	if err := nodes[0].Leave(background(t), "n9"); err == nil {
		t.Error("removing an unknown id said success")
	}
	if err := nodes[0].Leave(background(t), ""); err != nil { // the leader itself
		t.Fatal(err)
	}
	leader := leaderOf(t, nodes[1:])
	if got := len(leader.Members()); got != 2 {
		t.Errorf("%d members after the leader left, want 2", got)
	}
	leader.write(t, "SET k w")
	eventually(t, "n1 knows that it left", func() bool { return nodes[0].state.Identity().State == datadir.Left })
	nodes[0].stop(t)
	_, err := Open(nodes[0].cfg, fsm.New())
	if err == nil || !strings.Contains(err.Error(), "has left cluster") {
		t.Errorf("reopening a data dir that left: %v", err)
	}
}

func TestFailoverKeepsWrites(t *testing.T) { simulate(t, testFailoverKeepsWrites) }
func testFailoverKeepsWrites(t *testing.T) {
	nodes := trio(t)
	for i := range 20 {
		nodes[0].write(t, fmt.Sprintf("SET k%d v", i))
	}
	nodes[0].stop(t)
	leader := leaderOf(t, nodes[1:])
	for i := range 20 {
		if got := leader.read(t, fmt.Sprintf("GET k%d", i)); got != "$1\r\nv\r\n" {
			t.Errorf("k%d lost: %q", i, got)
		}
	}
	leader.write(t, "SET more v")
	nodes[0].run(t, "n1")
	eventually(t, "n1 has caught up", func() bool { return nodes[0].state.Applied.Index.Load() >= leader.state.Applied.Index.Load() })
	if got := nodes[0].read(t, "GET more"); got != "$1\r\nv\r\n" {
		t.Errorf("GET more on the restarted node = %q", got)
	}
}

func TestJoinByFlagAndNewAddresses(t *testing.T) { simulate(t, testJoinByFlagAndNewAddresses) }
func testJoinByFlagAndNewAddresses(t *testing.T) {
	a, b, c := newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")
	a.run(t, "n1")
	b.run(t, "n2", a.addr)
	c.run(t, "n3", a.addr, b.addr)
	nodes := []*testNode{a, b, c}
	eventually(t, "three voters", func() bool { return len(a.state.OtherVoters()) == 2 })
	a.write(t, "SET k v")
	for _, tn := range nodes {
		tn.stop(t)
	}
	// Two come back at other addresses; the third's address is still right.
	a.addr, b.addr = freeAddr(), freeAddr()
	for i, tn := range nodes {
		tn.run(t, fmt.Sprintf("n%d", i+1))
	}
	// At first those two cannot reach each other. If one of them is elected, leadership may move to the third.
	eventually(t, "a leader accepts a write", func() bool {
		_, err := leaderOf(t, nodes).do(0, words("SET k w"))
		if _, moved := errors.AsType[*api.NotLeaderError](err); moved {
			return false
		}
		must(t, err)
		return true
	})
	for _, tn := range nodes {
		if got := tn.read(t, "GET k"); got != "$1\r\nw\r\n" {
			t.Errorf("GET k = %q", got)
		}
		eventually(t, "new addresses are replicated", func() bool {
			m, _ := tn.machine.Member("n1")
			return m.Raft == a.addr
		})
	}
}

func TestLearnerStaysLearner(t *testing.T) { simulate(t, testLearnerStaysLearner) }
func testLearnerStaysLearner(t *testing.T) {
	a, b := newNode(t, "n1"), newNode(t, "n2")
	a.run(t, "n1")
	b.run(t, "n2")
	if err := a.Join(background(t), api.JoinRequest{ID: "n2", Raft: b.addr, Learner: true}); err != nil {
		t.Fatal(err)
	}
	a.write(t, "SET k v")
	if got := b.read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET on the learner = %q", got)
	}
	if got := b.peers.Role(); got != api.Learner {
		t.Errorf("role = %s, want learner", got)
	}
	s := a.Status(background(t))
	if len(s.Nodes) != 2 || s.Nodes[1].Role != api.Learner || !s.Nodes[1].Reachable {
		t.Errorf("status: %+v", s.Nodes)
	}
	b.stop(t) // a learner is not part of any quorum
	a.write(t, "SET k w")
	if got := a.read(t, "GET k"); got != "$1\r\nw\r\n" {
		t.Errorf("GET = %q", got)
	}
}

func TestMinorityRefusesInTime(t *testing.T) { simulate(t, testMinorityRefusesInTime) }
func testMinorityRefusesInTime(t *testing.T) {
	nodes := trio(t)
	nodes[1].stop(t)
	nodes[2].stop(t)
	eventually(t, "the leader steps down", func() bool { _, ok := nodes[0].leadership.Serving(); return !ok })
	if _, err := nodes[0].do(0, words("SET k v")); !errors.Is(err, api.ErrNoLeader) {
		t.Errorf("write in a minority: %v, want ErrNoLeader", err)
	}
	if _, err := nodes[0].FollowerBarrier(background(t)); !errors.Is(err, api.ErrNoLeader) {
		t.Errorf("read in a minority: %v, want ErrNoLeader", err)
	}
	s := nodes[0].Status(background(t))
	if len(s.Nodes) != 3 || s.Nodes[1].Reachable {
		t.Errorf("status in a minority: %+v", s.Nodes)
	}
}

func TestIdleClusterExpiresKeys(t *testing.T) { simulate(t, testIdleClusterExpiresKeys) }
func testIdleClusterExpiresKeys(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v PX 50")
	for _, tn := range nodes {
		eventually(t, "the key is removed on every node", func() bool {
			_, due := tn.machine.NextDue()
			return !due
		})
	}
	if got := nodes[0].read(t, "GET k"); got != "$-1\r\n" {
		t.Errorf("GET of an expired key = %q", got)
	}
}

// Many keys that expire at once are removed on every node without client requests, in batches small
// enough to cause no noticeable pause.
func TestIdleClusterExpiresBacklog(t *testing.T) { simulate(t, testIdleClusterExpiresBacklog) }
func testIdleClusterExpiresBacklog(t *testing.T) {
	const keys, most = 20_000, 20_000/512 + 25
	nodes := trio(t)
	at := time.Now().Add(2 * time.Second).UnixMilli()
	p := api.Proposal{Proto: 2}
	for i := range keys {
		p.Commands = append(p.Commands, entry.Command{Args: words(fmt.Sprintf("SET k%d v PXAT %d", i, at))})
	}
	done := make(chan error, 1)
	p.Done = func(_ []byte, err error) { done <- err }
	nodes[0].Submit([]api.Proposal{p})
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if now := nodes[0].machine.Now(); now >= at {
		t.Fatalf("some were due %d ms before they were all there", now-at)
	}
	before := nodes[0].machine.Applied().Index
	for _, tn := range nodes {
		eventually(t, "all keys are removed on every node", func() bool { return tn.machine.Bytes() == 0 })
	}
	if n := nodes[0].machine.Applied().Index - before; n > most {
		t.Errorf("it took %d entries, want %d at the most", n, most)
	} else {
		t.Logf("it took %d entries", n)
	}
}

func TestDataDirRefusals(t *testing.T) { simulate(t, testDataDirRefusals) }
func testDataDirRefusals(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	if _, err := Open(a.cfg, fsm.New()); err == nil || !strings.Contains(err.Error(), "in use by another process") {
		t.Errorf("second process: %v", err)
	}
	a.write(t, "SET k v")
	a.stop(t)
	other := a.cfg
	other.NodeID = "n2"
	if _, err := Open(other, fsm.New()); err == nil || !strings.Contains(err.Error(), `belongs to node "n1"`) {
		t.Errorf("another id: %v", err)
	}
	foreign := a.cfg
	foreign.DataDir = t.TempDir()
	if err := os.WriteFile(filepath.Join(foreign.DataDir, "family.jpg"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(foreign, fsm.New()); err == nil || !strings.Contains(err.Error(), "not a RaftKV data dir") {
		t.Errorf("foreign dir: %v", err)
	}
	if err := os.Remove(filepath.Join(a.dir, datadir.VoteFile)); err != nil {
		t.Fatal(err)
	}
	n, err := Open(a.cfg, fsm.New())
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Start(); err == nil || strings.Contains(err.Error(), "\n") {
		t.Errorf("started without its votes: %v", err)
	}
	n.trans.Close()
	n.dir.Close()
}

// A follower must not redirect clients to a leader whose process is gone, even before any
// timeout.
func TestDeadLeaderIsNotNamed(t *testing.T) { simulate(t, testDeadLeaderIsNotNamed) }
func testDeadLeaderIsNotNamed(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v")
	eventually(t, "the follower names the leader", func() bool { m, _, ok := nodes[1].Leader(); return ok && m.ID == "n1" })
	nodes[0].trans.Close() // as kill -9 closes its sockets
	eventually(t, "the follower notices within a heartbeat timeout", func() bool {
		m, _, ok := nodes[1].Leader()
		return !ok || m.ID != "n1"
	})
	if got := nodes[1].read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET after the leader's death = %q", got)
	}
	leader := leaderOf(t, nodes[1:])
	if reply, err := leader.do(0, words("SET k w")); err != nil || string(reply) != "+OK\r\n" {
		t.Errorf("SET after the leader's death = %q, %v", reply, err)
	}
}

// A node that is waiting to join must not bootstrap when a client writes to it.
func TestJoiningNodeDoesNotBootstrap(t *testing.T) { simulate(t, testJoiningNodeDoesNotBootstrap) }
func testJoiningNodeDoesNotBootstrap(t *testing.T) {
	a, b := newNode(t, "n1"), newNode(t, "n2")
	b.run(t, "n2", a.addr)
	if _, err := b.do(0, words("SET k v")); !errors.Is(err, api.ErrNoLeader) {
		t.Errorf("write before there is a cluster: %v, want ErrNoLeader", err)
	}
	if _, err := b.FollowerBarrier(background(t)); !errors.Is(err, api.ErrNoLeader) {
		t.Errorf("read before there is a cluster: %v, want ErrNoLeader", err)
	}
	if got := b.state.Identity().State; got != datadir.Uninitialized {
		t.Errorf("state = %s, want uninitialized", got)
	}
	a.run(t, "n1")
	eventually(t, "it joins once there is one", func() bool { return len(a.state.OtherVoters()) == 1 })
}

// A member left over from an interrupted change can be removed and does not reserve its address.
func TestGhostMember(t *testing.T) { simulate(t, testGhostMember) }
func testGhostMember(t *testing.T) {
	a, b := newNode(t, "n1"), newNode(t, "n2")
	a.run(t, "n1")
	a.write(t, "SET k v")
	ghosts := []string{"ghost", "other"}
	for _, id := range ghosts {
		if err := a.proposer.ProposeSystem(background(t), system.MemberSet(system.Member{ID: id, Raft: b.addr})); err != nil {
			t.Fatal(err)
		}
	}
	if err := a.Leave(background(t), "ghost"); err != nil {
		t.Errorf("removing a ghost: %v", err)
	}
	if _, still := a.machine.Member("ghost"); still {
		t.Error("the ghost is still there")
	}
	b.run(t, "n2")
	if err := a.Join(background(t), api.JoinRequest{ID: "n2", Raft: b.addr}); err != nil {
		t.Errorf("join at a ghost's address: %v", err)
	}
}
