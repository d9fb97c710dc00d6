package cluster

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/audit"
	"github.com/raftkv/raftkv/cluster/internal/batch"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/resp"
)

// verdictOn returns a ruling of a majority on one node.
func verdictOn(id string, v api.Verdict, index uint64) audit.Ruling {
	return audit.Ruling{Majority: true, Report: api.AuditReport{
		Index: index, Digest: "right", Verdict: v, Nodes: []api.NodeDigest{{ID: id, Digest: "its own", Verdict: v}},
	}}
}

// marked reports whether the mark is on the node's disk.
func (tn *testNode) marked() bool {
	_, err := os.Stat(tn.dir + "/" + datadir.DivergedFile)
	return err == nil
}

// If two of three nodes differ, that does not prove which one is wrong. The third one
// decides.
func TestAuditWithoutAMajorityMarksNobody(t *testing.T) {
	simulate(t, testAuditWithoutAMajorityMarksNobody)
}
func testAuditWithoutAMajorityMarksNobody(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v")
	settle(t, nodes...)
	nodes[2].stop(t)
	nodes[0].spoil(t)
	want := map[string]api.Verdict{"n1": api.AuditUndecided, "n2": api.AuditUndecided, "n3": api.AuditUnknown}
	if odd := nodes[1].audit(t, api.AuditUndecided); !maps.Equal(odd, want) {
		t.Errorf("an audit found %v, want %v", odd, want)
	}
	for _, tn := range nodes[:2] {
		if tn.divergence.isDiverged() || tn.marked() {
			t.Errorf("%s is marked", tn.cfg.NodeID)
		}
	}
	nodes[2].run(t, "n3")
	eventually(t, "n3 has caught up", func() bool { return nodes[2].state.applied.index.Load() >= nodes[1].state.applied.index.Load() })
	eventually(t, "n1 is found out", func() bool {
		_, err := nodes[1].Audit(background(t))
		return err == nil && nodes[0].divergence.isDiverged() && !nodes[1].divergence.isDiverged()
	})
}

// A node that was marked by mistake serves again once an audit finds its state on most
// voters.
func TestAuditAcquits(t *testing.T) { simulate(t, testAuditAcquits) }
func testAuditAcquits(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v")
	settle(t, nodes...)
	n2 := nodes[1]
	if err := n2.auditor.applyResult(verdictOn("n2", api.AuditDiffers, n2.state.applied.index.Load())); err != nil || !n2.marked() {
		t.Fatalf("marked: %v, %v", n2.marked(), err)
	}
	nodes[0].audit(t, api.AuditOK)
	if n2.divergence.isDiverged() || n2.marked() {
		t.Error("the mark is still there")
	}
	if got := n2.read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET k = %q", got)
	}
}

// What removes a mark, and what does not.
func TestWhoIsAcquitted(t *testing.T) { simulate(t, testWhoIsAcquitted) }
func testWhoIsAcquitted(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	byLeader := verdictOn("n1", api.AuditOK, 9)
	byLeader.Majority = false
	tests := []struct {
		name  string
		r     audit.Ruling
		taken bool // over by a rebuild, and not written down yet
		on    bool
	}{
		{"later", verdictOn("n1", api.AuditOK, 6), false, false},
		{"before", verdictOn("n1", api.AuditOK, 4), false, true},
		{"another node", verdictOn("n2", api.AuditOK, 6), false, true},
		{"no majority", byLeader, false, true},
		{"undecided", verdictOn("n1", api.AuditUndecided, 6), false, true},
		{"not on disk", verdictOn("n1", api.AuditOK, 6), true, true},
	}
	for _, tt := range tests {
		if err := a.divergence.set(datadir.Divergence{Index: 5}); err != nil {
			t.Fatal(err)
		}
		a.divergence.swapped = tt.taken
		if err := a.auditor.applyResult(tt.r); err != nil {
			t.Fatal(err)
		}
		if a.divergence.isDiverged() != tt.on || a.marked() != tt.on {
			t.Errorf("%s: on %v, marked %v; want %v", tt.name, a.divergence.isDiverged(), a.marked(), tt.on)
		}
	}
}

// A node that has restarted since it made its digest no longer has it. It is marked all
// the same.
func TestRulingNeedsNoDigest(t *testing.T) { simulate(t, testRulingNeedsNoDigest) }
func testRulingNeedsNoDigest(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	if err := a.auditor.applyResult(verdictOn("n1", api.AuditDiffers, 7)); err != nil || !a.marked() {
		t.Fatalf("heed: %v; marked: %v", err, a.marked())
	}
	if got, want := *a.divergence.marker.Load(), (datadir.Divergence{Index: 7, Digest: "its own", Right: "right"}); got.Index != want.Index || got.Digest != want.Digest || got.Right != want.Right {
		t.Errorf("mark %+v, want %+v", got, want)
	}
}

// A finding from before a leader's snapshot replaced the state no longer counts. But the
// snapshot that a node reads from its own disk at its start has the same state as before.
func TestRulingAfterASnapshot(t *testing.T) { simulate(t, testRulingAfterASnapshot) }
func testRulingAfterASnapshot(t *testing.T) {
	nodes := trio(t)
	n1, n3 := nodes[0], nodes[2]
	n1.write(t, "SET k v")
	settle(t, nodes...)
	audited := n1.state.applied.index.Load()
	for n3.state.applied.restored.Load() == 0 { // a message that waited for n3 may bring it up to date instead
		n3.stop(t)
		for i := range 5 {
			n1.write(t, fmt.Sprintf("SET k %d", i))
		}
		if err := n1.Snapshot(background(t)); err != nil {
			t.Fatal(err)
		}
		n1.write(t, "SET k x")
		n3.run(t, "n3")
		eventually(t, "n3 has caught up", func() bool { return n3.state.applied.index.Load() >= n1.state.applied.index.Load() })
	}
	if err := n3.auditor.applyResult(verdictOn("n3", api.AuditDiffers, audited)); err != nil || n3.divergence.isDiverged() {
		t.Errorf("heed: %v; a state that was replaced since is marked: %v", err, n3.divergence.isDiverged())
	}
	n3.stop(t)
	n3.run(t, "n3")
	if err := n3.auditor.applyResult(verdictOn("n3", api.AuditDiffers, audited)); err != nil || !n3.divergence.isDiverged() {
		t.Errorf("heed: %v; after a restart it is marked: %v", err, n3.divergence.isDiverged())
	}
}

// If a node is marked just after it has sent an entry, the entry is not answered from the
// wrong state.
func TestNoReplyFromAStateKnownWrong(t *testing.T) { simulate(t, testNoReplyFromAStateKnownWrong) }
func testNoReplyFromAStateKnownWrong(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	a.write(t, "SET k v")
	told := make(chan error, 2)
	q := batch.New(1<<20, func() int { return 1 << 20 }, nil)
	p := api.Proposal{Proposal: entry.Proposal{Commands: []entry.Command{{Args: words("GET k")}}}, Done: func(_ []byte, err error) { told <- err }}
	q.Add([]api.Proposal{p}, a.wall())
	f := &inflight{items: q.Take(1), writers: []*resp.Writer{resp.NewWriter(2, nil)}, done: make(chan struct{})}
	f.batch = entry.Batch{Version: feature.Newest, ID: 1, Now: a.machine.Now(), Proposals: []entry.Proposal{p.Proposal}}
	f.data = entry.Append(nil, &f.batch)
	a.divergence.marker.Store(&datadir.Divergence{}) // set has looked for a flight and found none
	a.outbox.inflight.Store(f)
	if err := a.state.raft.Load().Apply(f.data, 0).Error(); err != nil {
		t.Fatal(err)
	}
	<-f.done
	if err := <-told; !errors.Is(err, api.ErrUnknownOutcome) {
		t.Errorf("told %v, want that the outcome is not known", err)
	}
}

// A node whose disk is nearly full does not prefer a diverged node, or one whose disk is
// also full.
func TestMakeWayNeedsSpaceAndTheRightState(t *testing.T) {
	simulate(t, testMakeWayNeedsSpaceAndTheRightState)
}
func testMakeWayNeedsSpaceAndTheRightState(t *testing.T) {
	a, b := newNode(t, "n1"), newNode(t, "n2")
	a.run(t, "n1")
	b.run(t, "n2", a.addr)
	eventually(t, "two voters", func() bool { return len(a.state.otherVoters()) == 1 })
	eventually(t, "n2 follows", func() bool { return b.state.raft.Load().State() == raft.Follower })
	a.transferer.changeMu <- struct{}{} // nothing is handed over
	defer a.transferer.changeMu.unlock()
	refuses := func() bool {
		a.diskMonitor.yield(false)
		return a.disk.rejectsWrites()
	}
	eventually(t, "n2 is better", func() bool { return !refuses() })
	eventually(t, "n2 is no better", func() bool {
		b.fillDisk(t)
		return refuses()
	})
	eventually(t, "n2 is better again", func() bool { return !refuses() })
	if err := b.divergence.set(datadir.Divergence{Index: b.state.applied.index.Load()}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "n2 is no better, being diverged", refuses)
}
