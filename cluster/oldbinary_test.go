package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/membership"
	"github.com/raftkv/raftkv/cluster/internal/peer"
	"github.com/raftkv/raftkv/cluster/internal/rpc"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
)

// refusesOlderBinary stops a node and checks that the previous version cannot open its directory.
func (tn *testNode) refusesOlderBinary(t *testing.T) {
	t.Helper()
	tn.stop(t)
	// Released binaries refuse any format but 1.
	if id, err := datadir.ReadIdentity(tn.Node.dir.File(datadir.IdentityFile)); err != nil || id.Format == 1 {
		t.Errorf("%s: identity has format %d, %v", tn.cfg.NodeID, id.Format, err)
	}
	tn.maxVersion = feature.Newest - 1
	n, err := Open(tn.config(tn.cfg.NodeID, nil), fsm.New())
	if err == nil {
		must(t, n.Stop(background(t)))
	}
	if want := fmt.Sprintf("cluster at version %d, but this binary supports up to %d", feature.Newest, tn.maxVersion); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s: Open = %v, want %q", tn.cfg.NodeID, err, want)
	}
}

func TestNewClusterRefusesOlderBinaries(t *testing.T) {
	simulate(t, func(t *testing.T) {
		for _, tn := range trio(t) {
			tn.refusesOlderBinary(t)
		}
	})
}

// The version rises only after every member has recorded it. Until then each member can go back.
func TestVersionIsRecordedBeforeItRises(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := newNode(t, "n1"), newNode(t, "n2")
		a.maxVersion = feature.RecordedVersion - 1
		a.run(t, "n1")
		b.run(t, "n2")
		addMember(t, a, api.JoinRequest{ID: "n2", Raft: b.addr, Learner: true})
		b.read(t, "GET k")
		if id := b.state.Identity(); id.Format != 1 {
			t.Errorf("identity has format %d in a mixed cluster", id.Format)
		}
		rpc.HandleAction(b.trans, membership.TopicPrepareVersion, false, func(context.Context, uint64) error { return api.Refusef("disk full") })
		a.upgrade(t)
		eventually(t, "n2 holds the version up", func() bool {
			_, behind, _ := leaderOf(t, []*testNode{a}).upgrader.RaiseOnce(background(t))
			return behind == "n2 (disk full)"
		})
		b.upgrade(t)
		a.awaitVersion(t, feature.Newest)
		b.refusesOlderBinary(t)
	})
}

// A released binary can still start on a copy of its directory from before the upgrade.
func TestOldBinaryCountsAsDown(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
		log := &logText{}
		nodes[0].logs = log
		startTrio(t, nodes)
		nodes[2].misreport(func(p *peer.Progress) { p.Knows = 3 })
		eventually(t, "a warning", func() bool { return log.count("is running an outdated binary") > 0 })
		m := nodes[1].Status(background(t)).Nodes[2]
		if m.Alive || m.Role != api.Down || !strings.Contains(m.Problem, "knows cluster versions up to 3") {
			t.Errorf("status of n3: %+v", m)
		}
		wantRefusal(t, "leave", nodes[0].Leave(background(t), "n2"), "n3 runs a binary that is too old", false)
	})
}
