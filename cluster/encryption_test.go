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
	"github.com/raftkv/raftkv/cluster/internal/repair"
	"github.com/raftkv/raftkv/cluster/internal/spool"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/tests/support/keys"
)

const secretValue = "a-value-that-must-not-be-found"

// segmentedNodes returns unstarted nodes whose logs can be encrypted.
func segmentedNodes(t *testing.T, count int) (nodes []*testNode) {
	for i := range count {
		tn := newNode(t, fmt.Sprint("n", i+1))
		tn.logStore = logstore.Segmented
		nodes = append(nodes, tn)
	}
	return nodes
}

// restartWith restarts the node with other keys, and waits until its files need only the first.
func (tn *testNode) restartWith(t *testing.T, ring ...keys.Key) {
	t.Helper()
	tn.stop(t)
	tn.keys = keys.Ring(ring...)
	tn.run(t, tn.cfg.NodeID)
	eventually(t, "no stale files", func() bool {
		report, err := tn.KeyReport()
		must(t, err)
		return len(report.Files) > 0 && len(report.Stale()) == 0
	})
	if found := keys.FilesWith(t, tn.dir, secretValue); found != nil {
		t.Errorf("plaintext in %q", found)
	}
}

// A follower of an idle cluster receives no new entry, but must still replace all its files.
func TestRekeyWhileIdle(t *testing.T) { simulate(t, testRekeyWhileIdle) }
func testRekeyWhileIdle(t *testing.T) {
	nodes := segmentedNodes(t, 3)
	startTrio(t, nodes)
	leader, covered, long := nodes[0], nodes[1], nodes[2]
	leader.write(t, "SET k "+secretValue)
	for range 6 { // too much to copy
		leader.write(t, "SET large "+strings.Repeat("x", 900<<10))
	}
	settle(t, nodes...)
	must(t, covered.Snapshot(background(t))) // after a restart, hashicorp/raft has nothing to snapshot
	last := leader.state.Raft.Load().LastIndex()
	for _, tn := range []*testNode{covered, long} {
		old, fresh := keys.New(t), keys.New(t)
		tn.restartWith(t, old)
		tn.restartWith(t, fresh, old)
		tn.restartWith(t, fresh)
	}
	if now := leader.state.Raft.Load().LastIndex(); now != last {
		t.Errorf("the log grew from %d to %d, so the cluster was not idle", last, now)
	}
	leader.write(t, "SET after 1")
	sameState(t, nodes)
}

// Each node has its own key, so the receiver of a snapshot or of a rebuild's copy encrypts it itself.
func TestTransfersAreEncrypted(t *testing.T) { simulate(t, testTransfersAreEncrypted) }
func testTransfersAreEncrypted(t *testing.T) {
	nodes := segmentedNodes(t, 2)
	for i, tn := range nodes {
		tn.keys = keys.Ring(keys.New(t))
		tn.run(t, fmt.Sprint("n", i+1))
	}
	n1, n2 := nodes[0], nodes[1]
	n1.write(t, "SET k "+secretValue)
	must(t, n1.Snapshot(background(t)))
	addMember(t, n1, api.JoinRequest{ID: "n2", Raft: n2.addr})
	if n2.state.Applied.Restored.Load() == 0 {
		t.Error("n2 received no snapshot")
	}
	file, err := n2.rebuilder.Download(&repair.RebuildJob{Nonce: "nonce", Ctx: background(t), From: n1.prepareCopy(t)})
	must(t, err)
	if spools, _ := filepath.Glob(filepath.Join(n1.dir, spool.Pattern)); len(spools) != 1 {
		t.Errorf("the leader has the spools %q, want one", spools)
	}
	for _, tn := range nodes {
		if found := keys.FilesWith(t, tn.dir, secretValue); found != nil {
			t.Errorf("plaintext in %q", found)
		}
	}
	file.Close()
	must(t, n2.Rebuild(background(t), ""))
	sameState(t, nodes)
}

func TestEncryptionRefusals(t *testing.T) { simulate(t, testEncryptionRefusals) }
func testEncryptionRefusals(t *testing.T) {
	key := keys.New(t)
	for _, c := range []struct {
		name    string
		prepare func(tn *testNode)
		with    []keys.Key
		want    string
	}{
		{"no key", func(tn *testNode) { tn.keys = keys.Ring(key) }, nil, "is encrypted with key " + key.ID() + "; pass"},
		{"wrong key", func(tn *testNode) { tn.keys = keys.Ring(key) }, []keys.Key{keys.New(t)}, "is encrypted with key " + key.ID() + ", which is not in"},
		{"old cluster", func(tn *testNode) { tn.maxVersion = feature.Encryption - 1 }, []keys.Key{key}, "raftkv upgrade"},
		{"bolt", func(tn *testNode) { tn.logStore = logstore.Bolt }, []keys.Key{key}, "raftkv migrate"},
	} {
		tn := segmentedNodes(t, 1)[0]
		c.prepare(tn)
		tn.run(t, "n1")
		tn.write(t, "SET k v")
		tn.stop(t)
		before, cfg := listing(t, tn.dir), tn.config("n1", nil)
		cfg.Keys, cfg.LogStore, cfg.maxVersion = keys.Ring(c.with...), "", 0
		if _, err := Open(cfg, fsm.New()); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Fatalf("%s: got %v, want %q", c.name, err, c.want)
		}
		if after := listing(t, tn.dir); !slices.Equal(after, before) {
			t.Errorf("%s: the files changed from %q to %q", c.name, before, after)
		}
	}
}

func TestKeyedNodeRefusesOldCluster(t *testing.T) { simulate(t, testKeyedNodeRefusesOldCluster) }
func testKeyedNodeRefusesOldCluster(t *testing.T) {
	nodes := segmentedNodes(t, 2)
	n1, n2 := nodes[0], nodes[1]
	n1.maxVersion, n2.keys = feature.Encryption-1, keys.Ring(keys.New(t))
	n1.run(t, "n1")
	n2.run(t, "n2")
	n1.write(t, "SET k v")
	err := n1.Join(background(t), api.JoinRequest{ID: "n2", Raft: n2.addr})
	if refused, ok := errors.AsType[*api.RefusedError](err); !ok || !refused.Final || !strings.Contains(refused.Reason, "encryption needs cluster version 13") {
		t.Errorf("got %v, want a final refusal", err)
	}
	if n2.state.Raft.Load() != nil {
		t.Error("n2 has created its stores")
	}
}

// Files that the node does not maintain are reported, and do not keep it from starting.
func TestKeyReportListsLeftovers(t *testing.T) { simulate(t, testKeyReportListsLeftovers) }
func testKeyReportListsLeftovers(t *testing.T) {
	tn, lost := segmentedNodes(t, 1)[0], keys.New(t)
	tn.keys = keys.Ring(keys.New(t))
	tn.run(t, "n1")
	tn.write(t, "SET k v")
	tn.stop(t)
	for _, dir := range []string{filepath.Join(tn.dir, "before-recover-x"), tn.dir + ".replaced-1"} {
		must(t, os.Mkdir(dir, 0o700))
		logs, err := logstore.Segmented.Create(dir, "x", logstore.WithKeys(keys.Ring(lost)), logstore.WithSegmentSize(1))
		must(t, err)
		must(t, logs.Close())
	}
	for _, name := range []string{"log.db", "dump.rdb", "users.json.tmp"} {
		must(t, os.WriteFile(filepath.Join(tn.dir, name), []byte("plaintext"), 0o600))
	}
	logs := new(logText)
	tn.logs = logs
	tn.run(t, "n1")
	eventually(t, "a warning", func() bool { return logs.count("files that the node does not use") == 1 })
	report, err := tn.KeyReport()
	must(t, err)
	for path, key := range map[string]string{
		"log.db": "", "dump.rdb": "", "users.json.tmp": "",
		"before-recover-x/log/0000000000000001.seg": lost.ID(), "../n1.replaced-1/log/0000000000000001.seg": lost.ID(),
	} {
		if !slices.Contains(report.Stale(), api.KeyFile{Path: path, Key: key, Leftover: true}) {
			t.Errorf("%s is not in %+v", path, report.Stale())
		}
	}
}
