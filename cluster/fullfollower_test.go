package cluster

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/logstore"
	"github.com/raftkv/raftkv/fsm/entry"
)

// fullDiskBound is how long a write may wait when no quorum can store it.
const fullDiskBound = 5 * time.Second

// fillableLog is a log whose volume a test can fill. Other files still fit, as under a file size limit.
type fillableLog struct {
	raft.LogStore
	full *atomic.Bool
}

func (l fillableLog) StoreLogs(es []*raft.Log) error {
	if l.full.Load() {
		return logstore.ErrNoSpace
	}
	return l.LogStore.StoreLogs(es)
}

// fillableTrio starts three voters in separate regions. n1 leads, and full fills the log of n2.
func fillableTrio(t *testing.T) (nodes []*testNode, full *atomic.Bool) {
	t.Helper()
	w, full := newWorld(t, 10*time.Millisecond), new(atomic.Bool)
	nodes = []*testNode{w.newRegion().newNode("n1"), w.newRegion().newNode("n2"), w.newRegion().newNode("n3")}
	nodes[1].wrapLog = func(s raft.LogStore) raft.LogStore { return fillableLog{s, full} }
	// Deletes stop at half the ballast's size. That must be less than the 64 KiB that fillDisk leaves,
	// because a bolt log may have no unused space besides.
	nodes[1].ballast = 4 << 10
	startTrio(t, nodes)
	for range 5 {
		nodes[0].write(t, "INCR n")
	}
	nodes[1].read(t, "GET n")
	return nodes, full
}

func (tn *testNode) lastIndex() uint64 { return tn.state.Raft.Load().LastIndex() }

// A full follower compacts its log, so it no longer has the entries that precede the rejected ones.
func TestFullFollowerCatchesUp(t *testing.T) { simulate(t, testFullFollowerCatchesUp) }
func testFullFollowerCatchesUp(t *testing.T) {
	nodes, full := fillableTrio(t)
	leader, follower := nodes[0], nodes[1]
	must(t, follower.Snapshot(background(t)))
	full.Store(true)
	leader.write(t, "INCR n")
	time.Sleep(2 * time.Second)
	for range 100 {
		if time.Sleep(100 * time.Millisecond); !follower.Local().Disk.Low {
			t.Fatal("a follower that rejects entries reports free space")
		}
	}
	full.Store(false)
	time.Sleep(time.Second)
	if got, want := follower.lastIndex(), leader.lastIndex(); got != want {
		t.Fatalf("the follower is at index %d a second after it has space again, want %d", got, want)
	}
	eventually(t, "the follower reports free space", func() bool { return !follower.Local().Disk.Low })
	if got := leader.Local().Syncs.Full; got != 0 {
		t.Errorf("the leader sent %d snapshots, want none", got)
	}
}

// With one voter down, the other follower's reserve is kept for deletes.
func TestLastFollowerLowOnSpace(t *testing.T) { simulate(t, testLastFollowerLowOnSpace) }
func testLastFollowerLowOnSpace(t *testing.T) {
	nodes, _ := fillableTrio(t)
	leader := nodes[0]
	nodes[2].stop(t)
	eventually(t, "SET is refused", func() bool {
		nodes[1].fillDisk(t)
		_, err := leader.do(0, words("SET k v"))
		return errors.Is(err, api.ErrDiskFull)
	})
	leader.write(t, "DEL k")
}

func TestLastFollowerRejectsEntries(t *testing.T) {
	stop := func(t *testing.T, tn *testNode) { tn.stop(t) }
	cut := func(_ *testing.T, tn *testNode) { tn.region.cut.Store(true) }
	for name, tt := range map[string]struct {
		lose func(*testing.T, *testNode)
		via  int
	}{"stopped": {stop, 0}, "cut off": {cut, 0}, "forwarded": {stop, 1}} {
		t.Run(name, simulated(func(t *testing.T) {
			nodes, full := fillableTrio(t)
			leader, client := nodes[0], nodes[tt.via]
			submit := func(cmd string) error {
				t.Helper()
				done := make(chan error, 1)
				client.Submit([]api.Proposal{{
					Proposal: entry.Proposal{Commands: []entry.Command{{Args: words(cmd)}}},
					Proto:    2, Forward: client != leader, Done: func(_ []byte, err error) { done <- err },
				}})
				select {
				case err := <-done:
					return err
				case <-time.After(fullDiskBound):
					t.Fatalf("%s: no reply in %v", cmd, fullDiskBound)
					return nil
				}
			}
			must(t, submit("SET k v"))
			nodes[1].read(t, "GET k")
			term := leader.state.Raft.Load().CurrentTerm()
			tt.lose(t, nodes[2])
			full.Store(true)
			if err := submit("SET logged v"); !errors.Is(err, api.ErrUnknownOutcome) || !errors.Is(err, api.ErrUnknownNoSpace) || errors.Is(err, api.ErrDiskFull) {
				t.Fatalf("a write that is in the leader's log: got %v, want %v", err, api.ErrUnknownNoSpace)
			}
			for range 8 {
				for _, cmd := range []string{"SET refused v", "DEL k"} {
					if err := submit(cmd); !errors.Is(err, api.ErrDiskFull) {
						t.Fatalf("%s: got %v, want %v", cmd, err, api.ErrDiskFull)
					}
				}
				time.Sleep(time.Second)
			}
			if got := leader.read(t, "EXISTS k"); got != ":1\r\n" {
				t.Errorf("EXISTS k = %q while the follower is full, want 1", got)
			}
			full.Store(false)
			freed := time.Now()
			eventually(t, "writes resume", func() bool { return submit("SET after v") == nil })
			if took := time.Since(freed); took > fullDiskBound {
				t.Errorf("writes resumed after %v", took)
			}
			t.Logf("writes resumed after %v", time.Since(freed))
			if got := leader.read(t, "MGET k refused"); got != "*2\r\n$1\r\nv\r\n$-1\r\n" {
				t.Errorf("MGET k refused = %q, want that the refused commands had no effect", got)
			}
			if got := leader.state.Raft.Load().CurrentTerm(); got != term {
				t.Errorf("term = %d, want %d", got, term)
			}
		}))
	}
}
