package cluster

import (
	"errors"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
)

// brokenSnapshots accepts the data of a snapshot, but cannot finish the file until it is repaired.
type brokenSnapshots struct {
	raft.SnapshotStore
	repaired atomic.Bool
}

func (s *brokenSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(v, index, term, c, at, t)
	if err != nil || s.repaired.Load() {
		return sink, err
	}
	return brokenSink{sink}, nil
}

type brokenSink struct{ raft.SnapshotSink }

func (s brokenSink) Close() error { return errors.Join(syscall.EIO, s.Cancel()) }

// failsToInstall returns three nodes, of which n3 needs a snapshot and has a broken store for it.
func failsToInstall(t *testing.T) ([]*testNode, *brokenSnapshots) {
	t.Helper()
	nodes, links := needsSnapshot(t)
	links.throttleInto(2, 4<<20)
	store := new(brokenSnapshots)
	nodes[2].wrapSnapshots = func(s raft.SnapshotStore) raft.SnapshotStore {
		store.SnapshotStore = s
		return store
	}
	nodes[2].run(t, "n3")
	return nodes, store
}

// The follower receives data all the time, but never catches up.
func TestFailingSnapshotInstallIsReported(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, store := failsToInstall(t)
		reported := func() bool { return slices.Equal(nodes[0].Local().Commits.Stuck, []string{"n3"}) }
		wantWithin(t, 10*time.Second, "n3 is stuck", reported)
		for range 20 {
			time.Sleep(250 * time.Millisecond) // simulated
			if !reported() {
				t.Fatal("n3 is no longer reported, although it has not caught up")
			}
		}
		store.repaired.Store(true)
		wantWithin(t, 15*time.Second, "n3 catches up", func() bool { return nodes[2].lastIndex() == nodes[0].lastIndex() && !reported() })
	})
}

// A new leader has counted no failures yet, so the follower must report them itself.
func TestFailedSnapshotInstallOutlastsTheLeader(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes, store := failsToInstall(t)
		wantWithin(t, 10*time.Second, "n3 is stuck", func() bool { return len(nodes[0].Local().Commits.Stuck) > 0 })
		must(t, nodes[0].Transfer(background(t), "n2"))
		for range 100 {
			if !nodes[2].Local().InstallFailed {
				t.Error("n3 does not report the failure after the transfer")
				break
			}
			time.Sleep(10 * time.Millisecond) // simulated
		}
		if _, err := nodes[2].FollowerBarrier(t.Context()); !errors.Is(err, api.ErrInstallFailed) {
			t.Errorf("a read on n3: got %v, want %v", err, api.ErrInstallFailed)
		}
		store.repaired.Store(true)
		wantWithin(t, 30*time.Second, "n3 catches up", func() bool {
			return nodes[2].lastIndex() == nodes[1].lastIndex() && !nodes[2].Local().InstallFailed
		})
	})
}
