package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftkv/raftkv/cluster/datadir"
	"github.com/raftkv/raftkv/cluster/internal/logcopy"
)

// dialBlocker is a firewall for the outbound connections of a node.
type dialBlocker struct {
	blocked atomic.Bool
	conns   sync.Map // net.Conn
}

func (b *dialBlocker) dial(ctx context.Context, proto, addr string) (net.Conn, error) {
	c, err := network.Dial(ctx, proto, addr)
	if err != nil {
		return nil, err
	}
	if b.conns.Store(c, nil); b.blocked.Load() {
		c.Close()
		return nil, errors.New("network is unreachable")
	}
	return c, nil
}

// block closes the connections and fails new ones.
func (b *dialBlocker) block() {
	b.blocked.Store(true)
	for c := range b.conns.Range {
		c.(net.Conn).Close()
	}
}

// unevenTrio is a cluster in which one follower is about to have a longer log than the other.
type unevenTrio struct {
	leader, ahead, behind *testNode
	firewall              dialBlocker // of the follower that is ahead
}

func newUnevenTrio(t *testing.T) *unevenTrio {
	t.Helper()
	c := &unevenTrio{leader: newNode(t, "n1"), ahead: newNode(t, "n2"), behind: newNode(t, "n3")}
	c.ahead.dial = c.firewall.dial
	startTrio(t, []*testNode{c.leader, c.ahead, c.behind})
	eventually(t, "three voters", func() bool { return len(c.behind.state.Voters()) == 3 })
	c.leader.write(t, "SET k v")
	settle(t, c.leader, c.ahead, c.behind)
	return c
}

// missWrites stops the follower that is behind, and writes more than fits in one part of a copy.
func (c *unevenTrio) missWrites(t *testing.T) {
	t.Helper()
	c.behind.stop(t)
	for i := range 3 {
		c.leader.write(t, fmt.Sprint("SET missed", i, " ", strings.Repeat("x", 600<<10)))
	}
	settle(t, c.leader, c.ahead)
}

func (c *unevenTrio) diverge(t *testing.T) {
	t.Helper()
	c.ahead.corrupt(t)
	must(t, c.ahead.divergence.Set(datadir.Divergence{Index: c.ahead.state.Applied.Index.Load()}))
}

func (c *unevenTrio) compact(t *testing.T) {
	t.Helper()
	must(t, c.ahead.Snapshot(background(t)))
	c.leader.write(t, "SET k v")
}

// The only longest log is on a voter that cannot win an election. The other voter takes over, with every
// acknowledged write.
func TestLongestLogCannotLead(t *testing.T) {
	tests := map[string]func(*unevenTrio, *testing.T){
		"diverged":        (*unevenTrio).diverge,
		"cannot dial out": func(c *unevenTrio, _ *testing.T) { c.firewall.block() },
		"cannot dial out and has compacted its log": func(c *unevenTrio, t *testing.T) {
			c.compact(t)
			c.firewall.block()
		},
	}
	for name, disable := range tests {
		t.Run(name, simulated(func(t *testing.T) {
			c := newUnevenTrio(t)
			c.missWrites(t)
			disable(c, t)
			c.leader.stop(t)
			start := time.Now()
			c.behind.run(t, "n3")
			eventually(t, "n3 leads", func() bool {
				if c.ahead.state.Raft.Load().State() == raft.Leader {
					t.Fatal("n2 leads")
				}
				_, ok := c.behind.leadership.Serving()
				return ok
			})
			c.behind.write(t, "SET after 1")
			if took := time.Since(start); took > 3*time.Second {
				t.Errorf("no writes for %v", took)
			}
			t.Logf("no writes for %v", time.Since(start))
			if got := c.behind.read(t, "EXISTS k missed0 missed1 missed2 after"); got != ":5\r\n" {
				t.Errorf("n3 has %q of 5 keys", got)
			}
			if got := c.behind.read(t, "EXISTS wrong"); got != ":0\r\n" {
				t.Error("n3 has the diverged state")
			}
		}))
	}
}

// A former leader has entries that were never committed, and a term that failed elections have raised
// above that of the longer log. The copy replaces those entries.
func TestCopyReplacesConflictingEntries(t *testing.T) {
	simulate(t, testCopyReplacesConflictingEntries)
}
func testCopyReplacesConflictingEntries(t *testing.T) {
	c := newUnevenTrio(t)
	former := c.leader
	former.trans.Mute(true)
	r := former.state.Raft.Load()
	for range 5 {
		r.Apply([]byte("an entry that no node can apply"), 0)
	}
	eventually(t, "n1 steps down", func() bool { return r.State() != raft.Leader })
	former.stop(t)
	must(t, leaderOf(t, []*testNode{c.ahead, c.behind}).Transfer(background(t), "n3"))
	c.behind.write(t, "SET missed 1")
	settle(t, c.ahead, c.behind)
	lastTerm := c.ahead.state.Raft.Load().CurrentTerm()
	c.diverge(t)
	c.behind.stop(t)
	former.run(t, "n1")
	eventually(t, "n1 is admitted", former.trans.Admitted)
	log, err := former.trans.HoldLog(background(t))
	must(t, err)
	err = log.Append(background(t), lastTerm+2, raft.Log{}, nil)
	log.Release()
	must(t, err)
	if got := leaderOf(t, []*testNode{former}).read(t, "EXISTS k missed"); got != ":2\r\n" {
		t.Errorf("n1 has %q of 2 keys", got)
	}
}

// The snapshot of a diverged node may hold its wrong state, so the cluster waits for a healthy voter.
func TestDivergedSnapshotIsNotCopied(t *testing.T) { simulate(t, testDivergedSnapshotIsNotCopied) }
func testDivergedSnapshotIsNotCopied(t *testing.T) {
	c := newUnevenTrio(t)
	c.missWrites(t)
	c.ahead.corrupt(t)
	c.compact(t)
	c.diverge(t)
	c.leader.stop(t)
	c.behind.run(t, "n3")
	time.Sleep(2 * c.behind.timing.Leaderless)
	if _, known := c.behind.state.LeaderTerm(); known || c.behind.state.Applied.Restored.Load() != 0 {
		t.Fatalf("a leader is known: %v; n3 has installed the snapshot at %d", known, c.behind.state.Applied.Restored.Load())
	}
	c.leader.run(t, "n1")
	if got := leaderOf(t, []*testNode{c.leader, c.behind}).read(t, "EXISTS missed2 wrong"); got != ":1\r\n" {
		t.Errorf("EXISTS missed2 wrong = %q", got)
	}
}

// slowReader receives large messages at 100 KiB a second.
type slowReader struct{ net.Conn }

func (c slowReader) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), 8<<10)])
	if n > 1000 {
		time.Sleep(time.Duration(n) * time.Second / (100 << 10))
	}
	return n, err
}

// A node that is copying a snapshot from a slow voter still votes when a healthy voter returns.
func TestSlowSnapshotSourceDelaysNoElection(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := newUnevenTrio(t)
		t.Cleanup(func() { time.Sleep(time.Second) }) // lets throttled reads end
		c.behind.stop(t)
		c.leader.writeNoise(t, 4)
		settle(t, c.leader, c.ahead)
		c.compact(t)
		c.firewall.block()
		c.leader.stop(t)
		c.behind.wrapConn = func(addr string, conn net.Conn) net.Conn {
			if addr == c.ahead.addr {
				return slowReader{conn}
			}
			return conn
		}
		c.behind.run(t, "n3")
		downloads := func() []string {
			names, _ := filepath.Glob(filepath.Join(c.behind.dir, datadir.SnapshotDir, "*.tmp"))
			return names
		}
		eventually(t, "n3 downloads the snapshot", func() bool { return len(downloads()) > 0 })
		c.leader.dial = func(ctx context.Context, proto, addr string) (net.Conn, error) {
			if addr == c.ahead.addr {
				return nil, errors.New("network is unreachable")
			}
			return network.Dial(ctx, proto, addr)
		}
		c.leader.run(t, "n1")
		wantWithin(t, 3*time.Second, "n1 leads", anyServes([]*testNode{c.leader}))
		eventually(t, "n3 removes the download", func() bool { return len(downloads()) == 0 })
	})
}

// A voter that follows a leader shares nothing, and no entry reaches its log while the log is held.
func TestFollowerLogIsLeftAlone(t *testing.T) { simulate(t, testFollowerLogIsLeftAlone) }
func testFollowerLogIsLeftAlone(t *testing.T) {
	c := newUnevenTrio(t)
	part, err := c.ahead.logSource.HandleEntries(background(t), logcopy.Request{Known: []logcopy.EntryID{{}}})
	if err != nil || len(part.Entries) > 0 {
		t.Errorf("a follower offers %d entries; error %v", len(part.Entries), err)
	}
	log, err := c.ahead.trans.HoldLog(background(t))
	must(t, err)
	r := c.ahead.state.Raft.Load()
	before := r.LastIndex()
	c.leader.write(t, "SET k w")
	time.Sleep(50 * time.Millisecond)
	if got := r.LastIndex(); got != before {
		t.Errorf("the held log grew from %d to %d", before, got)
	}
	log.Release()
	settle(t, c.leader, c.ahead)
}
