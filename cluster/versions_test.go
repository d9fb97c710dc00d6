package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/offline"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/support/ports"
)

// oldTrio starts three nodes whose binaries support only the first cluster version.
func oldTrio(t *testing.T) []*testNode {
	t.Helper()
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	for i, tn := range nodes {
		tn.maxVersion = feature.First
		tn.run(t, fmt.Sprintf("n%d", i+1))
	}
	for i, tn := range nodes[1:] {
		must(t, nodes[0].Join(background(t), api.JoinRequest{ID: fmt.Sprintf("n%d", i+2), Raft: tn.addr}))
	}
	return nodes
}

// upgrade restarts a node with the current binary.
func (tn *testNode) upgrade(t *testing.T) {
	t.Helper()
	id := tn.cfg.NodeID
	tn.stop(t)
	tn.maxVersion = 0
	tn.run(t, id)
}

func (tn *testNode) awaitVersion(t *testing.T, want uint64) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s at cluster version %d", tn.cfg.NodeID, want), func() bool { return tn.machine.Version() == want })
}

// wantBlockedBy fails the test unless exactly these members hold the version back.
func wantBlockedBy(t *testing.T, nodes []*testNode, want string) {
	t.Helper()
	last := ""
	defer func() {
		if t.Failed() {
			t.Logf("held up by %q, want %q", last, want)
		}
	}()
	eventually(t, "held up by "+want, func() bool {
		to, behind, err := leaderOf(t, nodes).upgrader.RaiseOnce(background(t))
		if to != 0 || err != nil {
			t.Fatalf("raised to %d, %v; %s was to hold it up", to, err, want)
		}
		last = behind
		return behind == want
	})
	for _, tn := range nodes {
		if v := tn.machine.Version(); v > feature.First {
			t.Errorf("%s is at version %d", tn.cfg.NodeID, v)
		}
	}
}

// system logs system commands for a client.
func (tn *testNode) system(cmds ...entry.Command) (reply string, err error) {
	done := make(chan struct{})
	tn.Submit([]api.Proposal{{
		Proposal: entry.Proposal{System: true, Commands: cmds}, Proto: 2,
		Done: func(b []byte, e error) { reply, err = string(b), e; close(done) },
	}})
	<-done
	return reply, err
}

// batches returns the batches in a node's log.
func (tn *testNode) batches(t *testing.T) (all []*entry.Batch) {
	t.Helper()
	r := tn.Node.state.Raft.Load()
	first, err := r.Logs.FirstIndex()
	must(t, err)
	for i := first; i <= r.LastIndex(); i++ {
		var l raft.Log
		must(t, r.Logs.GetLog(i, &l))
		if l.Type == raft.LogCommand {
			b, err := entry.Decode(l.Data)
			must(t, err)
			all = append(all, b)
		}
	}
	return all
}

// raises returns the versions that a batch raises the cluster to.
func raises(b *entry.Batch) (all []uint64) {
	for i := range b.Proposals {
		for j := range b.Proposals[i].Commands {
			if v := system.RaisesTo(&b.Proposals[i].Commands[j]); v != 0 {
				all = append(all, v)
			}
		}
	}
	return all
}

// Every entry of a new cluster has the newest version that its first node supports.
func TestNewClusterHasTheNewestVersion(t *testing.T) { simulate(t, testNewClusterHasTheNewestVersion) }
func testNewClusterHasTheNewestVersion(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	if s := a.Status(background(t)); s.ClusterVersion != feature.Newest || s.Nodes[0].Knows != feature.Newest {
		t.Errorf("a fresh node says it is at %d, knows %d", s.ClusterVersion, s.Nodes[0].Knows)
	}
	if _, err := a.system(system.UsersSet(0, system.UserChange{Name: "bob", Rules: "on"})); err != nil {
		t.Errorf("users as the first entry: %v", err)
	}
	for i, b := range a.batches(t) {
		if b.Version != feature.Newest || len(raises(b)) > 0 && i > 0 {
			t.Errorf("entry %d has version %d and raises to %d", i, b.Version, raises(b))
		}
	}
	if v := a.Status(background(t)).ClusterVersion; v != feature.Newest {
		t.Errorf("the cluster is at version %d, want %d", v, feature.Newest)
	}
}

// A rolling upgrade: nothing new is logged as long as one node, running or not, knows
// only the older version. Then the version rises, once. The replicas agree before and
// after.
func TestRollingUpgrade(t *testing.T) { simulate(t, testRollingUpgrade) }
func testRollingUpgrade(t *testing.T) {
	nodes := oldTrio(t)
	nodes[0].fill(t, 100, "old")
	bob := system.UsersSet(0, system.UserChange{Name: "bob", Rules: "on"})
	for i, behind := range []string{"n2 (supports up to 1), n3 (supports up to 1)", "n3 (supports up to 1)"} {
		nodes[i].upgrade(t)
		leader := leaderOf(t, nodes)
		if leader == nodes[2] { // it would not try
			must(t, leader.Transfer(background(t), nodes[i].cfg.NodeID))
		}
		if i == 0 {
			eventually(t, "n1 leads", func() bool { leaderOf(t, nodes).Transfer(background(t), "n1"); return leaderOf(t, nodes) == nodes[0] })
		}
		wantBlockedBy(t, nodes, behind)
		var refused *api.RefusedError
		if _, err := leaderOf(t, nodes).system(bob); !errors.As(err, &refused) || !strings.Contains(err.Error(), "knows cluster version 2, and the cluster is at 1") {
			t.Errorf("users in a mixed cluster: %v", err)
		}
		for _, change := range []error{leaderOf(t, nodes).tokens.HandleToken(background(t), membership.TokenRequest{Off: true}), leaderOf(t, nodes).tokens.HandleToken(background(t), membership.TokenRequest{Hash: system.HashToken("a"), TTL: 1000})} {
			if !errors.As(change, &refused) {
				t.Errorf("join tokens in a mixed cluster: %v", change)
			}
		}
		leaderOf(t, nodes).fill(t, 100, fmt.Sprint("mixed", i))
		leaderOf(t, nodes).audit(t, api.AuditOK)
	}
	for _, b := range leaderOf(t, nodes).batches(t) {
		if b.Version != feature.First {
			t.Errorf("an entry of a cluster of version 1 has version %d", b.Version)
		}
	}
	// The old binary leads and then stops. Its silence must not count as support.
	eventually(t, "n3 leads", func() bool { leaderOf(t, nodes).Transfer(background(t), "n3"); return leaderOf(t, nodes) == nodes[2] })
	nodes[2].stop(t)
	wantBlockedBy(t, nodes[:2], "n3 (no response)")
	nodes[2].maxVersion = 0
	nodes[2].run(t, "n3")
	for _, tn := range nodes {
		tn.awaitVersion(t, feature.Newest)
	}
	leader := leaderOf(t, nodes)
	if reply, err := leader.system(bob); err != nil || reply != "+OK\r\n" {
		t.Errorf("users after the raise: %q, %v", reply, err)
	}
	leader.fill(t, 100, "new")
	leader.audit(t, api.AuditOK)
	checkRaised(t, leader.batches(t))
	if s := leader.Status(background(t)); s.ClusterVersion != feature.Newest || s.Nodes[2].Knows != feature.Newest {
		t.Errorf("status: %+v", s)
	}

	// Another leader does not raise the version again, and a snapshot keeps it.
	must(t, leader.Transfer(background(t), ""))
	leader = leaderOf(t, nodes)
	if to, behind, err := leader.upgrader.RaiseOnce(background(t)); to != 0 || behind != "" && err != nil {
		t.Errorf("raised again, to %d", to)
	}
	checkRaised(t, leader.batches(t))
	must(t, leader.Snapshot(background(t)))
	id := leader.cfg.NodeID
	leader.stop(t)
	leader.run(t, id)
	if v := leader.machine.Version(); v != feature.Newest {
		t.Errorf("restored at version %d", v)
	}
}

// checkRaised checks that one entry raises the version, and that this entry and all later
// ones have the new version.
func checkRaised(t *testing.T, all []*entry.Batch) {
	t.Helper()
	count, now := 0, uint16(feature.First)
	for i, b := range all {
		if to := raises(b); i > 0 && len(to) > 0 {
			count++
			now = uint16(to[0])
		}
		if b.Version != now {
			t.Errorf("entry %d has version %d, want %d", i, b.Version, now)
		}
	}
	if count != 1 || now != feature.Newest {
		t.Errorf("the version was raised %d times, to %d", count, now)
	}
}

// Learners count for the version, because they also apply the log. So do nodes whose join
// is not finished yet.
func TestLearnerHoldsTheVersion(t *testing.T) { simulate(t, testLearnerHoldsTheVersion) }
func testLearnerHoldsTheVersion(t *testing.T) {
	a, b := newNode(t, "n1"), newNode(t, "n2")
	a.maxVersion, b.maxVersion = feature.First, feature.First
	a.run(t, "n1")
	b.run(t, "n2")
	must(t, a.Join(background(t), api.JoinRequest{ID: "n2", Raft: b.addr, Learner: true}))
	must(t, a.proposer.ProposeSystem(background(t), system.MemberSet(system.Member{ID: "n3", Raft: freeAddr()})))
	a.upgrade(t)
	pair := []*testNode{a, b}
	wantBlockedBy(t, pair, "n2 (supports up to 1), n3 (no response)")
	b.upgrade(t)
	wantBlockedBy(t, pair, "n3 (no response)")
	must(t, a.Leave(background(t), "n3"))
	b.awaitVersion(t, feature.Newest)
	settle(t, leaderOf(t, pair), b)
	leaderOf(t, pair).audit(t, api.AuditOK)
}

// A new binary can join an old cluster, using entries of the first version.
func TestNewBinaryJoinsOldCluster(t *testing.T) { simulate(t, testNewBinaryJoinsOldCluster) }
func testNewBinaryJoinsOldCluster(t *testing.T) {
	a, b := newNode(t, "n1"), newNode(t, "n2")
	a.maxVersion = feature.First
	a.run(t, "n1")
	a.write(t, "SET k v")
	b.run(t, "n2", a.addr)
	eventually(t, "n2 votes", func() bool { return len(a.state.OtherVoters()) == 1 })
	if got := b.read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET = %q", got)
	}
	must(t, a.Transfer(background(t), "n2"))
	wantBlockedBy(t, []*testNode{b}, "n1 (supports up to 1)")
	a.upgrade(t)
	a.awaitVersion(t, feature.Newest)
	b.awaitVersion(t, feature.Newest)
}

// A single node whose data has the first version raises the version by itself.
func TestOldDataIsUpgraded(t *testing.T) { simulate(t, testOldDataIsUpgraded) }
func testOldDataIsUpgraded(t *testing.T) {
	a := newNode(t, "n1")
	a.maxVersion = feature.First
	a.run(t, "n1")
	a.write(t, "SET k v")
	if v := a.machine.Version(); v != feature.First {
		t.Fatalf("bootstrapped at version %d", v)
	}
	must(t, a.Snapshot(background(t)))
	a.upgrade(t)
	a.awaitVersion(t, feature.Newest)
	if got := a.read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET = %q", got)
	}
}

// raftkv recover keeps the cluster version. After that the node raises it by itself.
func TestRecoveredNodeIsUpgraded(t *testing.T) {
	// Recovery probes the members over TCP and uses the process-wide ticker, so it runs outside the
	// bubble. Simulated time stands still while the test waits on these channels.
	dirs, errs := make(chan string), make(chan error)
	defer close(dirs)
	go func() {
		for dir := range dirs {
			r, err := offline.OpenRecovery(t.Context(), dir, offline.PeerOptions{}, offline.Plan{})
			if err == nil {
				_, err = r.Apply()
				r.Close()
			}
			errs <- err
		}
	}()
	simulate(t, func(t *testing.T) {
		testRecoveredNodeIsUpgraded(t, func(dir string) error {
			dirs <- dir
			return <-errs
		})
	})
}

func testRecoveredNodeIsUpgraded(t *testing.T, recoverDir func(string) error) {
	a, b := newNode(t, "n1"), newNode(t, "n2")
	a.addr, b.addr = ports.Free(t), ports.Free(t) // reserved, so the probes reach no other process
	a.maxVersion, b.maxVersion = feature.First, feature.First
	startTrio(t, []*testNode{a, b})
	eventually(t, "n2 votes", func() bool { return len(a.state.OtherVoters()) == 1 })
	a.write(t, "SET k v")
	if got := b.read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET = %q", got)
	}
	a.stop(t)
	b.stop(t)
	must(t, recoverDir(b.dir))
	b.run(t, "n2") // would exit if the data had a newer version
	if got := b.read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET after the recover = %q", got)
	}
	if v := b.machine.Version(); v != feature.First {
		t.Errorf("recovered at version %d", v)
	}
	b.upgrade(t)
	b.awaitVersion(t, feature.Newest)
}

// A node whose binary does not support the cluster version is rejected and left unchanged. If it
// asked to join, it exits.
func TestOldBinaryCannotJoin(t *testing.T) { simulate(t, testOldBinaryCannotJoin) }
func testOldBinaryCannotJoin(t *testing.T) {
	a, b := newNode(t, "n1"), newNode(t, "n2")
	a.run(t, "n1")
	b.maxVersion = feature.First
	b.run(t, "n2")
	want := fmt.Sprintf("n2 runs a version of raftkv that knows cluster versions up to 1, and the cluster is at %d", feature.Newest)
	var refused *api.RefusedError
	for range 2 { // first an uninitialized inviter, then a bootstrapped inviter
		err := a.Join(background(t), api.JoinRequest{ID: "n2", Raft: b.addr})
		if !errors.As(err, &refused) || !refused.Final || !strings.Contains(err.Error(), want) {
			t.Errorf("join: %v", err)
		}
		if got := b.state.Identity().State; got != datadir.Uninitialized {
			t.Errorf("a node that was refused is %s", got)
		}
		a.write(t, "SET k v")
	}
	b.stop(t)
	b.run(t, "n2", a.addr)
	wantFatal(t, b, want)
	b.stop(t)
	b.maxVersion = 0
	b.run(t, "n2", a.addr)
	eventually(t, "n2 votes", func() bool { return len(a.state.OtherVoters()) == 1 })
}

// An entry or snapshot from a newer binary is fatal, and the error includes a remedy. Otherwise the
// leader would resend the snapshot forever.
func TestNewerDataIsFatal(t *testing.T) { simulate(t, testNewerDataIsFatal) }
func testNewerDataIsFatal(t *testing.T) {
	const remedy = "but this binary supports up to %d; start this node with the version of raftkv that wrote it, or a newer one"
	for name, meet := range map[string]func(a *applier){
		"entry": func(a *applier) {
			b := &entry.Batch{Version: feature.Newest + 1, Proposals: []entry.Proposal{{System: true, Commands: []entry.Command{system.ClusterVersion(feature.Newest + 1)}}}}
			a.Apply(&raft.Log{Index: 100, Term: 1, Type: raft.LogCommand, Data: entry.Append(nil, b)})
		},
		"snapshot": func(a *applier) {
			if a.Restore(io.NopCloser(bytes.NewReader(newerSnapshot()))) == nil {
				t.Error("a newer snapshot was restored")
			}
		},
	} {
		tn := newNode(t, "n1")
		tn.run(t, "n1")
		before := tn.machine.Applied()
		a := *tn.launcher.applier
		meet(&a)
		wantFatal(t, tn, fmt.Sprintf(remedy, feature.Newest))
		if tn.machine.Applied() != before {
			t.Errorf("%s: it was applied", name)
		}
	}
}

// newerSnapshot returns a snapshot header with an unsupported cluster version.
func newerSnapshot() []byte {
	data := []byte("RaftKVsn\x01\x00")
	table := crc32.MakeTable(crc32.Castagnoli)
	crc := crc32.Update(0, table, data)
	payload := []byte{feature.Newest + 1, 1, 'u', 200, 1, 2, 2, 9}
	chunk := append(binary.LittleEndian.AppendUint32([]byte{1, 1}, uint32(len(payload))), payload...)
	return binary.LittleEndian.AppendUint32(append(data, chunk...), crc32.Update(crc, table, chunk))
}
