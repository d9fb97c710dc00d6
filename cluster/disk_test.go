package cluster

import (
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/logstore"
)

// fullLog is a log on a full disk.
type fullLog struct{ raft.LogStore }

func (fullLog) StoreLogs([]*raft.Log) error { return logstore.ErrNoSpace }

// fillDisk makes a node's disk appear short of space until it is measured again.
func (tn *testNode) fillDisk(t *testing.T) {
	t.Helper()
	logs, _ := tn.disk.Guard(fullLog{}, nil)
	if err := logs.StoreLog(&raft.Log{Type: raft.LogCommand}); !errors.Is(err, logstore.ErrNoSpace) {
		t.Errorf("an entry on a full disk: %v, want that there is no space", err)
	}
}

// A leader with a nearly full disk admits no member, because hashicorp/raft would adopt a
// configuration that it failed to store.
func TestFullDiskRejectsJoin(t *testing.T) { simulate(t, testFullDiskRejectsJoin) }
func testFullDiskRejectsJoin(t *testing.T) {
	n := newNode(t, "n1")
	n.run(t, "n1")
	n.write(t, "SET k v")
	eventually(t, "a join is refused, unless the disk was measured just then", func() bool {
		n.fillDisk(t)
		err := n.Join(t.Context(), api.JoinRequest{ID: "n2", Raft: freeAddr()})
		return err != nil && strings.Contains(err.Error(), "nearly full")
	})
}

// A leader with free space refuses the deletes that its full followers cannot store.
func TestFullFollowersLimitDeletes(t *testing.T) { simulate(t, testFullFollowersLimitDeletes) }
func testFullFollowersLimitDeletes(t *testing.T) {
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	for _, n := range nodes {
		// Half the ballast's size is kept for FLUSHALL. fillDisk leaves 64 KiB, and a bolt log may have
		// no unused space besides, so a large ballast would leave nothing for DEL.
		n.ballast = 4 << 10
	}
	startTrio(t, nodes)
	leader := leaderOf(t, nodes)
	fillFollowers := func() {
		for _, n := range nodes {
			if n != leader {
				n.fillDisk(t)
			}
		}
	}
	eventually(t, "writes are rejected", func() bool {
		fillFollowers()
		return leader.disk.RejectsWrites()
	})
	expire := words("EXPIRE " + strings.Repeat("k", int(testSegmentSize)/2+128<<10) + " 100")
	eventually(t, "a large delete is refused", func() bool {
		fillFollowers()
		_, err := leader.do(0, expire)
		return errors.Is(err, api.ErrDiskFull)
	})
	leader.write(t, "DEL k")
	leader.write(t, "FLUSHALL")
}
