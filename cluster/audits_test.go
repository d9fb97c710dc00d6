package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/read"
	"github.com/raftkv/raftkv/cluster/internal/repair"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/cluster/internal/spool"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// corrupt changes a node's member list and one key without changing its log index. No entry may be
// in flight.
func (tn *testNode) corrupt(t *testing.T) {
	t.Helper()
	cmds := []entry.Command{system.ClusterInit(tn.machine.ClusterID()), system.ClusterVersion(tn.machine.Version())}
	for _, m := range tn.machine.Members() {
		cmds = append(cmds, system.MemberSet(m))
	}
	wrong := fsm.New()
	wrong.Apply(tn.machine.Applied(), &entry.Batch{Version: feature.Newest, Now: tn.machine.Now(), Proposals: []entry.Proposal{
		{System: true, Commands: cmds},
		{Commands: []entry.Command{{Args: words("SET wrong 1")}}},
	}}, nil)
	var b bytes.Buffer
	if _, err := wrong.Snapshot().WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	if err := tn.machine.Restore(&b); err != nil {
		t.Fatal(err)
	}
}

func (tn *testNode) lastAudit() api.AuditReport { return tn.Node.auditor.Report() }

// fill writes k0 to k<count-1>, many at a time.
func (tn *testNode) fill(t *testing.T, count int, value string) {
	t.Helper()
	for i := 0; i < count; i += 100 {
		cmd := "MSET"
		for k := i; k < min(i+100, count); k++ {
			cmd += fmt.Sprintf(" k%d %s", k, value)
		}
		tn.write(t, cmd)
	}
}

// settle waits until all nodes have caught up with the first.
func settle(t *testing.T, nodes ...*testNode) {
	t.Helper()
	for _, tn := range nodes {
		eventually(t, tn.cfg.NodeID+" has applied all", func() bool { return tn.machine.Applied() == nodes[0].machine.Applied() })
	}
}

// audit runs an audit that must reach a verdict. The result says which nodes differ or
// are unknown.
func (tn *testNode) audit(t *testing.T, want api.Verdict) map[string]api.Verdict {
	t.Helper()
	report, err := tn.Audit(background(t))
	if err != nil {
		t.Fatalf("audit at %s: %v", tn.cfg.NodeID, err)
	}
	if report.Verdict != want {
		t.Fatalf("audit at %s: %+v, want verdict %s", tn.cfg.NodeID, report, want)
	}
	odd := map[string]api.Verdict{}
	for _, d := range report.Nodes {
		if d.Verdict != api.AuditOK {
			odd[d.ID] = d.Verdict
		}
	}
	return odd
}

// refuses fails the test unless the node redirects reads and writes to another node.
func (tn *testNode) refuses(t *testing.T) {
	t.Helper()
	var moved *api.NotLeaderError
	if _, err := tn.FollowerBarrier(background(t)); !errors.As(err, &moved) || moved.Leader.ID == tn.cfg.NodeID {
		t.Errorf("%s: read: %v, want the leader", tn.cfg.NodeID, err)
	}
	if _, err := tn.do(0, words("SET k v")); !errors.As(err, &moved) || moved.Leader.ID == tn.cfg.NodeID {
		t.Errorf("%s: write: %v, want the leader", tn.cfg.NodeID, err)
	}
	if got := tn.peers.Role(); got != api.Diverged {
		t.Errorf("%s: role = %s, want diverged", tn.cfg.NodeID, got)
	}
	if err := tn.reader.FollowerRound(&read.Round{}); err == nil { // as if the leader had just become known
		t.Errorf("%s: a read round ends well", tn.cfg.NodeID)
	}
	if !tn.candidacy.Active()[replica.HasDiverged] {
		t.Errorf("%s: it may ask for votes", tn.cfg.NodeID)
	}
}

// heal rebuilds a diverged node by sending the request to another node.
func heal(t *testing.T, at *testNode, tn *testNode) {
	t.Helper()
	if err := at.Rebuild(background(t), tn.cfg.NodeID); err != nil {
		t.Fatalf("rebuild %s: %v", tn.cfg.NodeID, err)
	}
	if _, err := os.Stat(tn.dir + "/" + datadir.DivergedFile); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s is still there: %v", datadir.DivergedFile, err)
	}
	if got := tn.peers.Role(); got != api.Follower && got != api.Learner {
		t.Errorf("%s: role after a rebuild = %s", tn.cfg.NodeID, got)
	}
}

func TestDivergedFollowerIsFoundAndRebuilt(t *testing.T) {
	simulate(t, testDivergedFollowerIsFoundAndRebuilt)
}
func testDivergedFollowerIsFoundAndRebuilt(t *testing.T) {
	nodes := trio(t)
	n1, n2 := nodes[0], nodes[1]
	n1.fill(t, 100, "v")
	settle(t, nodes...)
	n1.audit(t, api.AuditOK)
	n2.corrupt(t)
	if odd := nodes[2].audit(t, api.AuditDiffers); !maps.Equal(odd, map[string]api.Verdict{"n2": api.AuditDiffers}) {
		t.Errorf("an audit found %v, want n2 to differ", odd)
	}
	n2.refuses(t)
	if info, err := os.Stat(n2.dir + "/" + datadir.DivergedFile); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%s: %v, %v, want mode 0600", datadir.DivergedFile, info, err)
	}
	if err := n2.Snapshot(background(t)); err == nil || !strings.Contains(err.Error(), "RAFT.REBUILD") {
		t.Errorf("snapshot of a diverged node: %v", err)
	}
	if err := n1.Transfer(background(t), "n2"); err == nil || !strings.Contains(err.Error(), "n2 has diverged") {
		t.Errorf("transfer to a diverged node: %v", err)
	}
	s := n1.Status(background(t))
	if s.Nodes[1].Role != api.Diverged || s.Audit.Verdict != api.AuditDiffers {
		t.Errorf("the leader's status: %+v, %+v", s.Nodes[1], s.Audit)
	}
	eventually(t, "no client is sent to it", func() bool { return !n1.Members()[1].Alive })

	n2.stop(t)
	n2.run(t, "n2")
	eventually(t, "the restarted node knows the leader", func() bool { m, _, ok := n2.Leader(); return ok && m.ID == "n1" })
	n2.refuses(t)
	n1.write(t, "SET later v")

	heal(t, nodes[2], n2)
	n1.audit(t, api.AuditOK)
	check := func(when string) {
		t.Helper()
		for i := range 100 {
			if got := n2.read(t, fmt.Sprintf("GET k%d", i)); got != "$1\r\nv\r\n" {
				t.Fatalf("%s: GET k%d = %q", when, i, got)
			}
		}
		if got := n2.read(t, "GET wrong") + n2.read(t, "GET later"); got != "$-1\r\n$1\r\nv\r\n" {
			t.Errorf("%s: GET wrong, GET later = %q", when, got)
		}
	}
	check("after the rebuild")
	n1.write(t, "SET k100 v")
	n2.stop(t)
	n2.run(t, "n2")
	check("after a restart")
	n1.audit(t, api.AuditOK)
	if left, _ := os.ReadDir(n1.dir); slices.ContainsFunc(left, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), "rebuild-") }) {
		t.Errorf("the leader's state still lies ready: %v", left)
	}
}

func TestDivergedLeaderStepsDown(t *testing.T) { simulate(t, testDivergedLeaderStepsDown) }
func testDivergedLeaderStepsDown(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v")
	settle(t, nodes...)
	nodes[0].corrupt(t)
	report, err := nodes[1].Audit(background(t))
	if err != nil || report.Verdict != api.AuditDiffers || report.Nodes[0].Verdict != api.AuditDiffers || report.Nodes[1].Verdict != api.AuditOK {
		t.Fatalf("audit: %+v, %v, want n1 to differ", report, err)
	}
	if _, ok := nodes[0].leadership.Serving(); ok {
		t.Error("n1 serves with a state that a majority does not have")
	}
	leader := leaderOf(t, nodes[1:])
	leader.write(t, "SET k w")
	eventually(t, "n1 follows", func() bool { m, _, ok := nodes[0].Leader(); return ok && m.ID == leader.cfg.NodeID })
	nodes[0].refuses(t)
	heal(t, nodes[0], nodes[0])
	leader.audit(t, api.AuditOK)
	if got := nodes[0].read(t, "GET k") + nodes[0].read(t, "GET wrong"); got != "$1\r\nw\r\n$-1\r\n" {
		t.Errorf("GET k, GET wrong = %q", got)
	}
	if err := leader.Transfer(background(t), "n1"); err != nil {
		t.Errorf("transfer to the rebuilt node: %v", err)
	}
}

// hashicorp/raft does not know about divergence, so it may elect a diverged node.
func TestDivergedNodeNeverServes(t *testing.T) { simulate(t, testDivergedNodeNeverServes) }
func testDivergedNodeNeverServes(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v")
	settle(t, nodes...)
	nodes[1].corrupt(t)
	nodes[0].audit(t, api.AuditDiffers)
	term := nodes[0].state.Raft.Load().CurrentTerm()
	if err := nodes[0].state.Raft.Load().LeadershipTransferToServer("n2", "n2").Error(); err != nil {
		t.Fatal(err)
	}
	others := []*testNode{nodes[0], nodes[2]}
	eventually(t, "n2 transfers leadership immediately", func() bool {
		if _, ok := nodes[1].leadership.Serving(); ok {
			t.Fatal("n2 serves")
		}
		_, one := others[0].leadership.Serving()
		_, other := others[1].leadership.Serving()
		return (one || other) && nodes[1].state.Raft.Load().CurrentTerm() >= term+2
	})
	leader := leaderOf(t, others)
	leader.write(t, "SET k w")
	settle(t, others...) // a node that lacks acknowledged entries could not lead
	leader.stop(t)
	for _, tn := range others {
		if tn != leader {
			eventually(t, "the sound one leads", func() bool { _, ok := tn.leadership.Serving(); return ok })
			if got := tn.transferer.Successor(background(t)); got != "" {
				t.Errorf("%s would transfer leadership to %s", tn.cfg.NodeID, got)
			}
			tn.stop(t)
		}
	}
	eventually(t, "the diverged node knows no leader to redirect to", func() bool {
		_, err := nodes[1].FollowerBarrier(background(t))
		return errors.Is(err, api.ErrNoLeader)
	})
}

// The reasons to abstain from elections are independent.
func TestAbstainingHasTwoReasons(t *testing.T) { simulate(t, testAbstainingHasTwoReasons) }
func testAbstainingHasTwoReasons(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	a.candidacy.Abstain(replica.HasDiverged, true)
	a.candidacy.Abstain(replica.LacksSpace, true)
	a.candidacy.Abstain(replica.LacksSpace, false)
	if !a.candidacy.Active()[replica.HasDiverged] {
		t.Error("that there is space again makes a diverged node ask for votes")
	}
}

func TestAuditUnderLoad(t *testing.T) { simulate(t, testAuditUnderLoad) }
func testAuditUnderLoad(t *testing.T) {
	nodes := trio(t)
	learner := newNode(t, "n4")
	learner.run(t, "n4")
	if err := nodes[0].Join(background(t), api.JoinRequest{ID: "n4", Raft: learner.addr, Learner: true}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var writers sync.WaitGroup
	for w := range 4 {
		writers.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				cmd := fmt.Sprintf("SET k%d:%d %d PX %d", w, i%5000, i, 1+i%500)
				if i%3 == 0 {
					cmd = fmt.Sprintf("APPEND k%d x", i%100)
				}
				if _, err := nodes[0].do(0, words(cmd)); err != nil {
					t.Errorf("%s: %v", cmd, err)
					return
				}
			}
		})
	}
	defer writers.Wait()
	defer cancel()
	all := append(nodes, learner)
	for i := range tier.Size(20, 100) {
		report, err := all[i%4].Audit(background(t))
		if err != nil || report.Verdict != api.AuditOK || len(report.Nodes) != 4 {
			t.Fatalf("audit %d: %+v, %v", i, report, err)
		}
	}
}

func TestDivergedLearner(t *testing.T) { simulate(t, testDivergedLearner) }
func testDivergedLearner(t *testing.T) {
	a, b := newNode(t, "n1"), newNode(t, "n2")
	a.run(t, "n1")
	b.run(t, "n2")
	if _, err := a.Audit(background(t)); err == nil || a.state.Identity().State != datadir.Uninitialized {
		t.Errorf("audit of a fresh node: %v, state %s; want a refusal and uninitialized", err, a.state.Identity().State)
	}
	if err := a.Join(background(t), api.JoinRequest{ID: "n2", Raft: b.addr, Learner: true}); err != nil {
		t.Fatal(err)
	}
	a.write(t, "SET k v")
	settle(t, a, b)
	b.corrupt(t)
	if odd := b.audit(t, api.AuditDiffers); !maps.Equal(odd, map[string]api.Verdict{"n2": api.AuditDiffers}) {
		t.Errorf("an audit found %v, want n2 to differ", odd)
	}
	b.refuses(t)
	heal(t, b, b)
	if got := b.read(t, "GET k") + b.read(t, "GET wrong"); got != "$1\r\nv\r\n$-1\r\n" {
		t.Errorf("GET k, GET wrong = %q", got)
	}
	b.stop(t)
	if odd := a.audit(t, api.AuditIncomplete); !maps.Equal(odd, map[string]api.Verdict{"n2": api.AuditUnknown}) {
		t.Errorf("an audit found %v, want n2 unknown", odd)
	}
}

func TestPeriodicAudits(t *testing.T) { simulate(t, testPeriodicAudits) }
func testPeriodicAudits(t *testing.T) {
	a, b := newNode(t, "n1"), newNode(t, "n2")
	a.auditEvery, b.auditEvery = 100*time.Millisecond, 100*time.Millisecond
	a.run(t, "n1")
	b.run(t, "n2", a.addr)
	eventually(t, "two voters", func() bool { return len(a.state.OtherVoters()) == 1 })
	var first uint64
	eventually(t, "both know of an audit of both", func() bool {
		first = b.lastAudit().Index
		return first > 0 && b.lastAudit().Verdict == api.AuditOK && len(b.lastAudit().Nodes) == 2 && a.lastAudit().Index > 0
	})
	settle(t, a, b)
	b.corrupt(t)
	eventually(t, "the divergence is found", func() bool { return b.peers.Role() == api.Diverged })
}

func TestRebuildRefusals(t *testing.T) { simulate(t, testRebuildRefusals) }
func testRebuildRefusals(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v")
	lone := newNode(t, "n9")
	lone.run(t, "n9")
	for _, tt := range []struct {
		name string
		at   *testNode
		id   string
		want string
	}{
		{"the leader itself", nodes[0], "", "RAFT.TRANSFER"},
		{"the leader, asked elsewhere", nodes[1], "n1", "RAFT.TRANSFER"},
		{"unknown", nodes[1], "n7", "no member"},
		{"fresh node", lone, "", "not in a cluster"},
	} {
		err := tt.at.Rebuild(background(t), tt.id)
		var refused *api.RefusedError
		if !errors.As(err, &refused) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want a refusal with %q", tt.name, err, tt.want)
		}
	}
	// A healthy node may be rebuilt, too, any number of times, and also under load.
	for range 2 {
		heal(t, nodes[0], nodes[2])
	}
	nodes[0].audit(t, api.AuditOK)
}

func TestRebuildUnderLoad(t *testing.T) { simulate(t, testRebuildUnderLoad) }
func testRebuildUnderLoad(t *testing.T) {
	nodes := trio(t)
	nodes[0].fill(t, 2000, strings.Repeat("x", 100))
	settle(t, nodes...)
	nodes[1].corrupt(t)
	nodes[0].audit(t, api.AuditDiffers)
	ctx, cancel := context.WithCancel(context.Background())
	var writers sync.WaitGroup
	var acked [4]int
	for w := range acked {
		writers.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				if _, err := nodes[0].do(0, words(fmt.Sprintf("SET w%d:%d v", w, i))); err != nil {
					t.Errorf("write: %v", err)
					return
				}
				acked[w] = i + 1
			}
		})
	}
	nodes[1].rebuilder.ChunkSize = 4 << 10
	heal(t, nodes[2], nodes[1])
	cancel()
	writers.Wait()
	nodes[0].audit(t, api.AuditOK)
	for w, count := range acked {
		for i := range count {
			if got := nodes[1].read(t, fmt.Sprintf("GET w%d:%d", w, i)); got != "$1\r\nv\r\n" {
				t.Fatalf("GET w%d:%d = %q", w, i, got)
			}
		}
	}
}

func TestRebuildSurvivesTheLeadersDeath(t *testing.T) {
	simulate(t, testRebuildSurvivesTheLeadersDeath)
}
func testRebuildSurvivesTheLeadersDeath(t *testing.T) {
	nodes := trio(t)
	value := strings.Repeat("x", 10<<10)
	nodes[0].fill(t, 400, value)
	settle(t, nodes...)
	nodes[1].corrupt(t)
	nodes[0].audit(t, api.AuditDiffers)
	nodes[1].rebuilder.ChunkSize = 64 // some 64,000 calls: the leader is gone before all is fetched
	asked, open := nodes[0].gate()
	done := make(chan error, 1)
	go func() { done <- nodes[1].Rebuild(context.Background(), "") }()
	<-asked // the copy of the leader's state is complete
	close(open)
	nodes[0].stop(t)
	if err := <-done; err == nil {
		t.Fatal("a rebuild from a dead leader said success")
	}
	leader := leaderOf(t, []*testNode{nodes[2]})
	leader.write(t, "SET more v") // the leader continues without the third
	eventually(t, "n2 goes on", func() bool { return nodes[1].state.Applied.Index.Load() >= leader.state.Applied.Index.Load() })
	nodes[1].refuses(t)
	nodes[1].rebuilder.ChunkSize = spool.MaxPart
	heal(t, leader, nodes[1])
	for i := range 400 {
		if got := nodes[1].read(t, fmt.Sprintf("GET k%d", i)); !strings.HasSuffix(got, value+"\r\n") {
			t.Fatalf("GET k%d = %.20q", i, got)
		}
	}
	leftover := nodes[0].dir + "/" + strings.Replace(spool.Pattern, "*", "1", 1)
	if err := os.WriteFile(leftover, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	nodes[0].run(t, "n1")
	if _, err := os.Stat(leftover); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("what a crash left is still there: %v", err)
	}
	settle(t, leader, nodes[0], nodes[1])
	leader.audit(t, api.AuditOK)
}

// A finding that predates a rebuild is ignored. A finding made before the rebuilt state is on disk
// keeps the marker.
func TestMarkerRacesWithRebuild(t *testing.T) { simulate(t, testMarkerRacesWithRebuild) }
func testMarkerRacesWithRebuild(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	d := a.divergence
	set := func(index uint64) {
		t.Helper()
		if err := d.Set(datadir.Divergence{Index: index}); err != nil {
			t.Fatal(err)
		}
	}
	set(5)
	if d.CanSnapshot() {
		t.Error("the state of a diverged node may be written down")
	}
	d.Replaced(10)
	set(9)
	if !d.CanSnapshot() || !d.IsDiverged() {
		t.Errorf("after an old finding: keeps %v, on %v; want both", d.CanSnapshot(), d.IsDiverged())
	}
	set(11)
	if d.CanSnapshot() || d.Clear(10) == nil {
		t.Error("a rebuild takes away what was found after it")
	}
	d.Replaced(12)
	if err := d.Clear(12); err != nil || d.IsDiverged() {
		t.Errorf("clear: %v, on %v", err, d.IsDiverged())
	}
}

// An unreadable marker file still marks the node as diverged.
func TestCorruptMarkerCounts(t *testing.T) { simulate(t, testCorruptMarkerCounts) }
func testCorruptMarkerCounts(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	a.write(t, "SET k v")
	a.stop(t)
	a.wait = 200 * time.Millisecond
	if err := os.WriteFile(a.dir+"/"+datadir.DivergedFile, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	a.run(t, "n1")
	eventually(t, "Raft elects it", func() bool { return a.state.Raft.Load().State() == raft.Leader })
	if _, err := a.do(0, words("SET k w")); !errors.Is(err, api.ErrNoLeader) {
		t.Errorf("write: %v, want ErrNoLeader", err)
	}
	if _, err := a.FollowerBarrier(background(t)); !errors.Is(err, api.ErrNoLeader) {
		t.Errorf("read: %v, want ErrNoLeader", err)
	}
}

// A corrupt or truncated copy changes nothing.
func TestRebuildRejectsCorruptCopy(t *testing.T) { simulate(t, testRebuildRejectsCorruptCopy) }
func testRebuildRejectsCorruptCopy(t *testing.T) {
	nodes := trio(t)
	n1, n2 := nodes[0], nodes[1]
	n1.fill(t, 500, strings.Repeat("x", 100))
	settle(t, nodes...)
	n2.corrupt(t)
	offer := n1.prepareCopy(t)
	before := n2.machine.Digest()
	take := func(change func(*spool.Offer)) (*fsm.Machine, error) {
		rb := &repair.RebuildJob{Nonce: "nonce", Ctx: background(t), From: offer}
		change(&rb.From)
		file, err := n2.rebuilder.Download(rb)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		m := fsm.New()
		return m, m.Restore(file)
	}
	n2.rebuilder.ChunkSize = 1000
	for name, change := range map[string]func(*spool.Offer){
		"another sum":      func(from *spool.Offer) { from.Sum = strings.Repeat("0", 64) },
		"cut off":          func(from *spool.Offer) { from.Size /= 2 },
		"too long":         func(from *spool.Offer) { from.Size++ },
		"unknown node":     func(from *spool.Offer) { from.From = "n3" },
		"of another place": func(from *spool.Offer) { from.Index++ },
	} {
		if _, err := take(change); err == nil || n2.machine.Digest() != before {
			t.Errorf("%s: %v; changed: %v", name, err, n2.machine.Digest() != before)
		}
	}
	whole, err := take(func(*spool.Offer) {})
	if err != nil || whole.Digest() != n1.machine.Digest() {
		t.Errorf("the whole: %v; equal: %v", err, err == nil && whole.Digest() == n1.machine.Digest())
	}
	n2.rebuilder.ReleaseCopy("n1", "nonce")
	if _, err := take(func(*spool.Offer) {}); err == nil {
		t.Error("what was let go still lies ready")
	}
}
