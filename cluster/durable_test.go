package cluster

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/internal/replica"
)

// writeHold delays the completion of a node's disk writes. Hang detection does not count the delay.
type writeHold struct {
	released atomic.Pointer[chan struct{}] // nil before the first call of start
}

// start holds all writes until release is called, which may be called more than once.
func (h *writeHold) start() (release func()) {
	released := make(chan struct{})
	h.released.Store(&released)
	return sync.OnceFunc(func() { close(released) })
}

func (h *writeHold) wait(time.Duration) {
	if released := h.released.Load(); released != nil {
		<-*released
	}
}

// heldWrite is a SET of k from old to new that hashicorp/raft has committed while the leader's own
// write is still in progress.
type heldWrite struct {
	index    uint64
	answered chan error
	release  func()
}

// heldTrio returns a leader whose writes can be held, and its followers. With the long timeouts, a held
// write causes no election.
func heldTrio(t *testing.T) []*testNode {
	t.Helper()
	nodes := []*testNode{newNode(t, "n1"), newNode(t, "n2"), newNode(t, "n3")}
	for _, tn := range nodes {
		tn.network = replica.WAN
	}
	nodes[0].hold = new(writeHold)
	startTrio(t, nodes)
	awaitStartsKnown(t, nodes)
	return nodes
}

func holdWrite(t *testing.T, leader *testNode) *heldWrite {
	t.Helper()
	leader.write(t, "SET k old")
	rn := leader.state.Raft.Load().Raft
	w := &heldWrite{index: rn.LastIndex() + 1, answered: make(chan error, 1), release: leader.hold.start()}
	t.Cleanup(w.release)
	go func() {
		_, err := leader.do(0, words("SET k new"))
		w.answered <- err
	}()
	eventually(t, "a follower stores the entry, and Raft commits it", func() bool { return rn.CommitIndex() == w.index })
	return w
}

const (
	oldValue = "$3\r\nold\r\n"
	newValue = "$3\r\nnew\r\n"
)

func TestHeldWriteIsStoredButNotSeen(t *testing.T) { simulate(t, testHeldWriteIsStoredButNotSeen) }
func testHeldWriteIsStoredButNotSeen(t *testing.T) {
	nodes := heldTrio(t)
	leader := nodes[0]
	w := holdWrite(t, leader)
	for _, tn := range nodes[1:] {
		eventually(t, "each follower stores the entry", func() bool { return tn.state.Raft.Load().LastIndex() == w.index })
	}
	// A restarted process knows no commit index, so whatever it learns was sent after
	// hashicorp/raft committed the write.
	nodes[2].stop(t)
	nodes[2].run(t, "n3")
	eventually(t, "n3 hears what is committed", func() bool { return nodes[2].state.Raft.Load().CommitIndex() >= w.index-1 })
	// A leader that claimed an entry and then lost it would be mistaken for an older copy of
	// itself.
	eventually(t, "the leader's claim", func() bool { return nodes[1].cloneGuard.Known()["n1"].Commit >= w.index-1 })

	for _, tn := range nodes {
		if got := tn.read(t, "GET k"); got != oldValue {
			t.Errorf("%s: GET k = %q while the leader writes, want %q", tn.cfg.NodeID, got, oldValue)
		}
	}
	fastReadIndex, answers := leader.fastReadIndex("n2", 0)
	if !answers {
		t.Error("the leader gives no read index at once")
	}
	for what, got := range map[string]uint64{
		"the read index at once":    fastReadIndex,
		"the read index of a round": leader.reader.ConfirmedCommit(background(t)),
		"the leader's progress":     leader.peers.Progress().Commit,
		"the leader's status":       leader.Status(background(t)).CommitIndex,
		"the leader's claim":        nodes[1].cloneGuard.Known()["n1"].Commit,
		"what the leader applied":   leader.state.Applied.Index.Load(),
		"n2's commit index":         nodes[1].state.Raft.Load().CommitIndex(),
		"n3's commit index":         nodes[2].state.Raft.Load().CommitIndex(),
	} {
		if got >= w.index {
			t.Errorf("%s is %d, but entry %d is not durable on the leader", what, got, w.index)
		}
	}
	if len(w.answered) > 0 {
		t.Error("the client was answered while the leader writes")
	}

	w.release()
	must(t, <-w.answered)
	for _, tn := range nodes {
		if got := tn.read(t, "GET k"); got != newValue {
			t.Errorf("%s: GET k = %q after the write, want %q", tn.cfg.NodeID, got, newValue)
		}
	}
}

// The leader loses an entry that only n2 has stored. Whichever node comes back with it, the two elect
// a leader and keep what was acknowledged. The third node agrees with them.
func TestHeldWriteIsLostInACrash(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name        string
		first, last int
		want        string
	}{
		{"with the follower that has it", 1, 2, newValue},
		{"with the follower that lacks it", 2, 1, oldValue},
	} {
		t.Run(tt.name, simulated(func(t *testing.T) {
			nodes := heldTrio(t)
			leader := nodes[0]
			nodes[2].stop(t)
			w := holdWrite(t, leader)
			nodes[1].stop(t)
			if len(w.answered) > 0 {
				t.Error("the client was answered while the leader writes")
			}
			w.release() // the leader has already crashed
			<-w.answered
			rn := leader.state.Raft.Load()
			must(t, rn.Stop())
			must(t, rn.Logs.DeleteRange(w.index, rn.LastIndex()))
			leader.stop(t)

			for _, up := range [][]*testNode{{leader, nodes[tt.first]}, {nodes[tt.last]}} {
				for _, tn := range up {
					tn.network = replica.LAN
					tn.run(t, tn.cfg.NodeID)
				}
				leaderOf(t, nodes)
				for _, tn := range up {
					if got := tn.read(t, "GET k"); got != tt.want {
						t.Errorf("%s: GET k = %q, want %q", tn.cfg.NodeID, got, tt.want)
					}
				}
			}
		}))
	}
}
