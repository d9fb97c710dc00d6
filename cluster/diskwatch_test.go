package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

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

// A leader whose disk is nearly full admits no member: the library would use a
// configuration that it could not store.
func TestNobodyJoinsAFullDisk(t *testing.T) { simulate(t, testNobodyJoinsAFullDisk) }
func testNobodyJoinsAFullDisk(t *testing.T) {
	n := newNode(t, "n1")
	n.run(t, "n1")
	n.write(t, "SET k v")
	eventually(t, "a join is refused, unless the disk was measured just then", func() bool {
		n.fillDisk(t)
		err := n.Join(t.Context(), api.JoinRequest{ID: "n2", Raft: freeAddr()})
		return err != nil && strings.Contains(err.Error(), "nearly full")
	})
}

// If a flight was put back, nobody answers it. A goroutine that wants to answer it must
// not wait for that.
func TestGivingUpWhatWasPutBack(t *testing.T) { simulate(t, testGivingUpWhatWasPutBack) }
func testGivingUpWhatWasPutBack(t *testing.T) {
	n := newNode(t, "n1")
	n.run(t, "n1")
	f := &inflight{done: make(chan struct{})}
	n.outbox.inflight.Store(f)
	n.outbox.requeue(f)
	ended := make(chan struct{})
	go func() {
		n.outbox.abort(f, api.ErrUnknownOutcome)
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(5 * time.Second):
		t.Fatal("it waits for ever")
	}
}
