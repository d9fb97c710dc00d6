package cluster

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/repair"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/cluster/internal/spool"
	"github.com/raftkv/raftkv/cluster/transport"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/system"
)

// gate blocks the chunks that a node serves until open is closed; each then takes a millisecond.
// asked signals the first request.
func (tn *testNode) gate() (asked <-chan struct{}, open chan<- struct{}) {
	seen, way := make(chan struct{}, 1), make(chan struct{})
	tn.trans.Handle(rpc.KindChunk, false, func(ctx context.Context, p transport.Peer, req []byte) ([]byte, error) {
		select {
		case seen <- struct{}{}:
		default:
		}
		select {
		case <-way:
			time.Sleep(time.Millisecond)
			return tn.rebuilder.HandleChunk(ctx, p, req)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	})
	return seen, way
}

// prepareCopy copies a node's state for n2 under the nonce "nonce".
func (tn *testNode) prepareCopy(t *testing.T) spool.Offer {
	t.Helper()
	s := tn.rebuilder.Spools.Expect("n2", "nonce")
	tn.rebuilder.Spools.Capture("nonce", tn.machine.Snapshot)
	offer, err := s.Await(background(t))
	must(t, err)
	return offer
}

// While a node waits for the leader's state, it stores, votes and applies as usual: the
// majority may depend on it.
func TestRebuildDoesNotBlockRaft(t *testing.T) { simulate(t, testRebuildDoesNotBlockRaft) }
func testRebuildDoesNotBlockRaft(t *testing.T) {
	nodes := trio(t)
	n1, n2, n3 := nodes[0], nodes[1], nodes[2]
	n1.fill(t, 100, "v")
	settle(t, nodes...)
	n2.corrupt(t)
	n1.audit(t, api.AuditDiffers)
	n3.stop(t)
	asked, open := n1.gate()
	done := make(chan error, 1)
	go func() { done <- n2.Rebuild(background(t), "") }()
	<-asked
	const many = 400 // far more entries than hashicorp/raft buffers for a busy applier
	for i := range many {
		n1.write(t, fmt.Sprintf("SET w%d v", i))
	}
	last := n1.machine.Applied()
	eventually(t, "n2 applies meanwhile", func() bool { return n2.machine.Applied() == last })
	if n2.machine.Digest() == n1.machine.Digest() {
		t.Error("n2 has the right state before it got it")
	}
	if err := n2.Snapshot(background(t)); err == nil || !strings.Contains(err.Error(), repair.ErrRebuilding.Error()) {
		t.Errorf("a snapshot would cut the log that the rebuild needs: %v", err)
	}
	close(open)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if n2.divergence.IsDiverged() || n2.marked() {
		t.Error("n2 is still marked")
	}
	n3.run(t, "n3")
	settle(t, n1, n2, n3)
	n1.audit(t, api.AuditOK)
	n2.stop(t)
	n2.run(t, "n2")
	for i := range many {
		if got := n2.read(t, fmt.Sprintf("GET w%d", i)); got != "$1\r\nv\r\n" {
			t.Fatalf("GET w%d = %q", i, got)
		}
	}
	if got := n2.read(t, "GET wrong"); got != "$-1\r\n" {
		t.Errorf("GET wrong = %q", got)
	}
}

// If the log cannot bring a fresh state up to date, the state is not used.
func TestReplay(t *testing.T) { simulate(t, testReplay) }
func testReplay(t *testing.T) {
	nodes := trio(t)
	n1, n2 := nodes[0], nodes[1]
	n1.write(t, "SET k v")
	offer := n1.prepareCopy(t)
	n1.fill(t, 1000, "v")
	settle(t, nodes...)
	rb := &repair.RebuildJob{Nonce: "nonce", Ctx: background(t), From: offer}
	replay := func(to fsm.Position) (*fsm.Machine, error) {
		file, err := n2.rebuilder.Download(rb)
		must(t, err)
		defer file.Close()
		m := fsm.New()
		return m, n2.rebuilder.Replay(m, file, to)
	}
	to := n2.machine.Applied()

	must(t, n2.rebuilder.CheckReplay(rb, to.Index))
	if m, err := replay(to); err != nil || m.Digest() != n2.machine.Digest() {
		t.Errorf("replay: %v", err)
	}
	if _, err := replay(fsm.Position{Index: to.Index, Term: to.Term + 1}); err == nil {
		t.Error("the log leads to a place where this node has never been")
	}
	was := n2.state.Applied.Restored.Swap(offer.Index)
	if n2.rebuilder.CheckReplay(rb, to.Index) == nil {
		t.Error("entries that a snapshot may have skipped are replayed")
	}
	n2.state.Applied.Restored.Store(was)
	rb.From.Index++
	if _, err := n2.rebuilder.Download(rb); err == nil || !strings.Contains(err.Error(), "should be at index") {
		t.Errorf("a copy at the wrong index: %v, want a refusal", err)
	}
	rb.From.Index--
	must(t, n2.Snapshot(background(t)))
	if err := n2.rebuilder.CheckReplay(rb, to.Index); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("replay of what the log does not hold any more: %v", err)
	}
	n2.state.Raft.Load().Snaps.FinishDeletes()
	if left, _ := filepath.Glob(filepath.Join(n2.dir, datadir.SnapshotDir, "*.tmp")); len(left) > 0 {
		t.Errorf("downloads were not removed: %v", left)
	}
}

// shortLog is a log of ten entries.
type shortLog struct{ raft.LogStore }

func (shortLog) LastIndex() (uint64, error)       { return 10, nil }
func (shortLog) DeleteRange(uint64, uint64) error { return nil }

// Entries that replace a truncated tail are not replays, so their audit markers count.
func TestReplacedTailIsNotReplay(t *testing.T) { simulate(t, testReplacedTailIsNotReplay) }
func testReplacedTailIsNotReplay(t *testing.T) {
	a := newNode(t, "n1")
	a.run(t, "n1")
	b := &entry.Batch{Proposals: []entry.Proposal{{System: true, Commands: []entry.Command{system.Audit("nonce", "")}}}}
	g, _ := a.disk.Guard(shortLog{}, nil)
	a.state.Applied.Boot.Store(10)
	for _, tt := range []struct {
		name     string
		min, max uint64 // range to delete
		boot     uint64
	}{
		{"begin", 1, 5, 10},
		{"tail", 8, 10, 7},
		{"less of it", 9, 10, 7},
	} {
		if err := g.DeleteRange(tt.min, tt.max); err != nil {
			t.Fatal(err)
		}
		if got := a.state.Applied.Boot.Load(); got != tt.boot {
			t.Errorf("%s: old up to %d, want %d", tt.name, got, tt.boot)
		}
	}
	if len(a.launcher.applier.auditMarkers(&raft.Log{Index: 7}, b)) != 0 || len(a.launcher.applier.auditMarkers(&raft.Log{Index: 8}, b)) != 1 {
		t.Errorf("marks at 7: %v, at 8: %v; want none, one", a.launcher.applier.auditMarkers(&raft.Log{Index: 7}, b), a.launcher.applier.auditMarkers(&raft.Log{Index: 8}, b))
	}
}

// If the leader mistakes its marker for a replay, it fails immediately instead of waiting for a
// copy that is never made.
func TestRebuildFailsFastOnMissedMarker(t *testing.T) {
	simulate(t, testRebuildFailsFastOnMissedMarker)
}
func testRebuildFailsFastOnMissedMarker(t *testing.T) {
	nodes := trio(t)
	nodes[0].write(t, "SET k v")
	nodes[0].state.Applied.Boot.Store(1 << 40)
	err := nodes[1].Rebuild(background(t), "")
	if err == nil || !strings.Contains(err.Error(), "run it again") {
		t.Fatalf("rebuild: %v, want a refusal", err)
	}
	nodes[0].state.Applied.Boot.Store(0)
	heal(t, nodes[0], nodes[1])
}

// A leader whose disk is nearly full does not copy its state, and logs no entry for it.
func TestNoSpoolOnAFullDisk(t *testing.T) { simulate(t, testNoSpoolOnAFullDisk) }
func testNoSpoolOnAFullDisk(t *testing.T) {
	nodes := trio(t)
	n1 := nodes[0]
	n1.write(t, "SET k v")
	settle(t, nodes...)
	last := n1.state.Raft.Load().LastIndex()
	eventually(t, "a refusal, unless the disk was measured just then", func() bool {
		n1.fillDisk(t)
		last = n1.state.Raft.Load().LastIndex()
		_, err := n1.rebuilder.HandleSpool(background(t), repair.SpoolRequest{ID: "n2", Nonce: "1"})
		return err != nil && strings.Contains(err.Error(), "no room")
	})
	if now := n1.state.Raft.Load().LastIndex(); now != last {
		t.Errorf("%d entries logged", now-last)
	}
}

// A rebuild deletes the old snapshot before it loads the copy, so the copy must be all that a restart needs.
func TestRestartContinuesFromDownloadedCopy(t *testing.T) {
	simulate(t, testRestartContinuesFromDownloadedCopy)
}
func testRestartContinuesFromDownloadedCopy(t *testing.T) {
	nodes := trio(t)
	n1, n2 := nodes[0], nodes[1]
	n1.write(t, "SET k v")
	settle(t, nodes...)
	n2.corrupt(t)
	must(t, n2.Snapshot(background(t)))
	n1.audit(t, api.AuditDiffers)
	n4 := newNode(t, "n4")
	n4.run(t, "n4")
	addMember(t, n1, api.JoinRequest{ID: "n4", Raft: n4.addr})
	n1.write(t, "SET before v")
	offer := n1.prepareCopy(t)
	n1.write(t, "SET after v")
	settle(t, nodes...)

	file, err := n2.rebuilder.Download(&repair.RebuildJob{Nonce: "nonce", Ctx: background(t), From: offer})
	must(t, err)
	must(t, file.Close())
	metas, err := n2.state.Raft.Load().Snaps.List()
	must(t, err)
	if got := metas[0]; got.Index != offer.Index || len(got.Configuration.Servers) != 4 {
		t.Errorf("the newest snapshot is %+v, want index %d and four members", got, offer.Index)
	}
	if !n2.divergence.IsDiverged() {
		t.Error("n2 serves its old state")
	}
	last := n2.lastIndex()
	n2.stop(t)
	n2.run(t, "n2")
	if n2.divergence.IsDiverged() || n2.lastIndex() < last {
		t.Errorf("diverged: %v; the log ends at %d, want %d", n2.divergence.IsDiverged(), n2.lastIndex(), last)
	}
	settle(t, nodes...)
	sameState(t, nodes)
}

// hashicorp/raft cannot persist a captured state during an install, and the load must not wait for it.
func TestLoadReleasesCapturedState(t *testing.T) { simulate(t, testLoadReleasesCapturedState) }
func testLoadReleasesCapturedState(t *testing.T) {
	n1 := newNode(t, "n1")
	n1.run(t, "n1")
	n1.write(t, "SET k v")
	snaps := n1.state.Raft.Load().Snaps
	captured := n1.snapshotter.Capture(n1.machine.Snapshot())
	defer captured.Release()
	n1.reclaimer.PrepareLoad(snaps.Snapshots)
	if open := n1.machine.OpenSnapshots(); open != 0 {
		t.Errorf("%d snapshots are open", open)
	}
	sink, err := snaps.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 1, nil)
	must(t, err)
	if err := captured.Persist(sink); !errors.Is(err, fsm.ErrRevoked) {
		t.Errorf("got %v, want ErrRevoked", err)
	}
}
