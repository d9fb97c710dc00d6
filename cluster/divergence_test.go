package cluster

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/audit"
)

// verdictOn returns a majority audit result for one node.
func verdictOn(id string, v api.Verdict, index uint64) audit.Result {
	return audit.Result{Majority: true, Report: api.AuditReport{
		Index: index, Digest: "right", Verdict: v, Nodes: []api.NodeDigest{{ID: id, Digest: "its own", Verdict: v}},
	}}
}

// marked reports whether the divergence marker is on disk.
func (tn *testNode) marked() bool {
	_, err := os.Stat(tn.dir + "/" + datadir.DivergedFile)
	return err == nil
}

// A disagreement between two of three nodes does not show which is wrong; the third decides.
func TestAuditWithoutMajorityIsUndecided(t *testing.T) {
	simulate(t, testAuditWithoutMajorityIsUndecided)
}
func testAuditWithoutMajorityIsUndecided(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v")
	settle(t, nodes...)
	nodes[2].stop(t)
	nodes[0].corrupt(t)
	want := map[string]api.Verdict{"n1": api.AuditUndecided, "n2": api.AuditUndecided, "n3": api.AuditUnknown}
	if odd := nodes[1].audit(t, api.AuditUndecided); !maps.Equal(odd, want) {
		t.Errorf("an audit found %v, want %v", odd, want)
	}
	for _, tn := range nodes[:2] {
		if tn.divergence.IsDiverged() || tn.marked() {
			t.Errorf("%s is marked", tn.cfg.NodeID)
		}
	}
	nodes[2].run(t, "n3")
	eventually(t, "n3 has caught up", func() bool { return nodes[2].state.Applied.Index.Load() >= nodes[1].state.Applied.Index.Load() })
	eventually(t, "n1 is found out", func() bool {
		_, err := nodes[1].Audit(background(t))
		return err == nil && nodes[0].divergence.IsDiverged() && !nodes[1].divergence.IsDiverged()
	})
}

// A wrongly marked node serves again once an audit finds that it matches a majority.
func TestAuditClearsMarker(t *testing.T) { simulate(t, testAuditClearsMarker) }
func testAuditClearsMarker(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v")
	settle(t, nodes...)
	n2 := nodes[1]
	if err := n2.auditor.ApplyResult(verdictOn("n2", api.AuditDiffers, n2.state.Applied.Index.Load())); err != nil || !n2.marked() {
		t.Fatalf("marked: %v, %v", n2.marked(), err)
	}
	nodes[0].audit(t, api.AuditOK)
	if n2.divergence.IsDiverged() || n2.marked() {
		t.Error("the mark is still there")
	}
	if got := n2.read(t, "GET k"); got != "$1\r\nv\r\n" {
		t.Errorf("GET k = %q", got)
	}
}

func TestWhenAuditClearsMarker(t *testing.T) { simulate(t, testWhenAuditClearsMarker) }
func testWhenAuditClearsMarker(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	byLeader := verdictOn("n1", api.AuditOK, 9)
	byLeader.Majority = false
	tests := []struct {
		name  string
		r     audit.Result
		taken bool // installed by a rebuild but not yet on disk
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
		if err := a.divergence.Set(datadir.Divergence{Index: 5}); err != nil {
			t.Fatal(err)
		}
		if tt.taken {
			a.divergence.Replaced(0)
		}
		if err := a.auditor.ApplyResult(tt.r); err != nil {
			t.Fatal(err)
		}
		if a.divergence.IsDiverged() != tt.on || a.marked() != tt.on {
			t.Errorf("%s: on %v, marked %v; want %v", tt.name, a.divergence.IsDiverged(), a.marked(), tt.on)
		}
	}
}

// A node that restarted after computing its digest is still marked.
func TestAuditResultNeedsNoDigest(t *testing.T) { simulate(t, testAuditResultNeedsNoDigest) }
func testAuditResultNeedsNoDigest(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	if err := a.auditor.ApplyResult(verdictOn("n1", api.AuditDiffers, 7)); err != nil || !a.marked() {
		t.Fatalf("heed: %v; marked: %v", err, a.marked())
	}
	if got, want := *a.divergence.Marker.Load(), (datadir.Divergence{Index: 7, Digest: "its own", Expected: "right"}); got.Index != want.Index || got.Digest != want.Digest || got.Expected != want.Expected {
		t.Errorf("mark %+v, want %+v", got, want)
	}
}

// Installing a leader's snapshot makes earlier findings obsolete. Restoring the local snapshot at
// startup does not.
func TestAuditResultAfterSnapshot(t *testing.T) { simulate(t, testAuditResultAfterSnapshot) }
func testAuditResultAfterSnapshot(t *testing.T) {
	nodes := trio(t)
	n1, n3 := nodes[0], nodes[2]
	n1.write(t, "SET k v")
	settle(t, nodes...)
	audited := n1.state.Applied.Index.Load()
	for n3.state.Applied.Restored.Load() == 0 { // a pending AppendEntries may catch n3 up instead
		n3.stop(t)
		for i := range 5 {
			n1.write(t, fmt.Sprintf("SET k %d", i))
		}
		if err := n1.Snapshot(background(t)); err != nil {
			t.Fatal(err)
		}
		n1.write(t, "SET k x")
		n3.run(t, "n3")
		eventually(t, "n3 has caught up", func() bool { return n3.state.Applied.Index.Load() >= n1.state.Applied.Index.Load() })
	}
	if err := n3.auditor.ApplyResult(verdictOn("n3", api.AuditDiffers, audited)); err != nil || n3.divergence.IsDiverged() {
		t.Errorf("heed: %v; a state that was replaced since is marked: %v", err, n3.divergence.IsDiverged())
	}
	n3.stop(t)
	n3.run(t, "n3")
	if err := n3.auditor.ApplyResult(verdictOn("n3", api.AuditDiffers, audited)); err != nil || !n3.divergence.IsDiverged() {
		t.Errorf("heed: %v; after a restart it is marked: %v", err, n3.divergence.IsDiverged())
	}
}

// An entry proposed just as the node is marked must not be answered from the diverged state.
func TestNoReplyFromDivergedState(t *testing.T) { simulate(t, testNoReplyFromDivergedState) }
func testNoReplyFromDivergedState(t *testing.T) {
	a := newNode(t, "n1")
	var armed atomic.Bool
	a.onBatch = func() {
		if armed.Load() { // as if Set had just found no entry in flight
			a.divergence.Marker.Store(&datadir.Divergence{})
		}
	}
	a.run(t, "n1")
	a.write(t, "SET k v")
	armed.Store(true)
	if _, err := a.do(0, words("INCR n")); !errors.Is(err, api.ErrUnknownOutcome) {
		t.Errorf("got %v, want ErrUnknownOutcome", err)
	}
}

// A node with a nearly full disk does not yield to a node that has diverged or is also full.
func TestYieldNeedsHealthyVoter(t *testing.T) {
	simulate(t, testYieldNeedsHealthyVoter)
}
func testYieldNeedsHealthyVoter(t *testing.T) {
	a, b := newNode(t, "n1"), newNode(t, "n2")
	a.run(t, "n1")
	b.run(t, "n2", a.addr)
	eventually(t, "two voters", func() bool { return len(a.state.OtherVoters()) == 1 })
	eventually(t, "n2 follows", func() bool { return b.state.Raft.Load().State() == raft.Follower })
	a.transferer.ChangeMu <- struct{}{} // blocks transfers
	defer a.transferer.ChangeMu.Unlock()
	refuses := func() bool {
		a.diskMonitor.Yield(false)
		return a.disk.RejectsWrites()
	}
	eventually(t, "n2 is better", func() bool { return !refuses() })
	eventually(t, "n2 is no better", func() bool {
		b.fillDisk(t)
		return refuses()
	})
	eventually(t, "n2 is better again", func() bool { return !refuses() })
	if err := b.divergence.Set(datadir.Divergence{Index: b.state.Applied.Index.Load()}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "n2 is no better, being diverged", refuses)
}
