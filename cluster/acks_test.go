package cluster

import (
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
)

// The leader tracks which followers have stored a write, across a follower's restart.
func TestHolders(t *testing.T) { simulate(t, testHolders) }
func testHolders(t *testing.T) {
	nodes := trio(t)
	leader := nodes[0]
	await := func(index uint64, want int) chan struct{} {
		t.Helper()
		notified := make(chan struct{})
		t.Cleanup(leader.AwaitReplicaAcks(index, want, func() { close(notified) }))
		return notified
	}
	soon := func(notified chan struct{}, what string) {
		t.Helper()
		select {
		case <-notified:
		case <-time.After(10 * time.Second):
			t.Fatal("no notification that " + what)
		}
	}
	leader.write(t, "SET k v")
	index := leader.machine.Applied().Index
	soon(await(index, 2), "both followers have the write")
	if n, err := leader.ReplicaAcks(index); n != 2 || err != nil {
		t.Errorf("%d holders, %v", n, err)
	}

	nodes[2].stop(t)
	leader.write(t, "SET k w")
	later := leader.machine.Applied().Index
	if n, err := leader.ReplicaAcks(later); n != 1 || err != nil {
		t.Errorf("with one node stopped: %d holders, %v", n, err)
	}
	three, two := await(later, 3), await(later, 2)
	nodes[2].run(t, "n3")
	soon(two, "the node has caught up")
	select {
	case <-three:
		t.Error("notified of three acknowledgements; there are only two other nodes")
	default:
	}
	if err := leader.Transfer(background(t), nodes[1].cfg.NodeID); err != nil {
		t.Fatal(err)
	}
	soon(three, "another node leads")
}

// A node that takes over a removed node's ID is not credited with the entries that the removed node had stored.
func TestReusedIDInheritsNoAcks(t *testing.T) { simulate(t, testReusedIDInheritsNoAcks) }
func testReusedIDInheritsNoAcks(t *testing.T) {
	nodes := trio(t)
	leader := nodes[0]
	const far = 1 << 40 // stands for an index that the new node has yet to reach
	leader.acks.Stored("n3", leader.CachedStatus().Term, far)
	nodes[2].stop(t)
	must(t, leader.Leave(background(t), "n3"))
	fresh := newNode(t, "n3")
	fresh.run(t, "n3")
	addMember(t, leader, api.JoinRequest{ID: "n3", Raft: fresh.addr})

	if got, err := leader.ReplicaAcks(far); got != 0 || err != nil {
		t.Errorf("ReplicaAcks = %d, %v; want 0", got, err)
	}
	for _, m := range leader.CachedStatus().Nodes {
		if last := leader.lastIndex(); m.MatchIndex > last {
			t.Errorf("%s has the match index %d, want at most %d", m.ID, m.MatchIndex, last)
		}
	}
}
