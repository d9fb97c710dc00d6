package cluster

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// variableDisks starts a cluster. Each write of node i takes as long as latency[i] says, at first no time.
func variableDisks(t *testing.T, size int) (nodes []*testNode, latency []atomic.Int64) {
	t.Helper()
	latency = make([]atomic.Int64, size)
	for i := range size {
		tn := newNode(t, fmt.Sprint("n", i+1))
		tn.onDiskWrite = func() { time.Sleep(time.Duration(latency[i].Load())) }
		nodes = append(nodes, tn)
	}
	startTrio(t, nodes)
	eventually(t, "all nodes vote", func() bool {
		return !slices.ContainsFunc(nodes, func(tn *testNode) bool { return len(tn.state.Voters()) < size })
	})
	nodes[0].write(t, "SET k v")
	settle(t, nodes...)
	return nodes, latency
}

// The disks become slow while the cluster is idle, so no node has measured them. A write of the term or
// the vote is two syncs, so 200 ms stand for 100 ms per sync. The log's writes are as slow.
func TestElectionOnSlowDisks(t *testing.T) {
	const ms = time.Millisecond
	tests := []struct {
		name      string
		followers []time.Duration
	}{
		{"100 ms per sync", []time.Duration{200 * ms, 200 * ms}},
		{"300 ms per sync", []time.Duration{600 * ms, 600 * ms}},
		{"slow first follower", []time.Duration{600 * ms, 0}},
		{"slow second follower", []time.Duration{0, 600 * ms}},
		{"five voters", []time.Duration{0, 600 * ms, 600 * ms, 400 * ms}},
	}
	deaths := map[string]func(*testing.T, *testNode){
		"exit":    func(t *testing.T, leader *testNode) { leader.stop(t) },
		"silence": func(_ *testing.T, leader *testNode) { leader.trans.Mute(true); leader.state.Raft.Load().Stop() },
	}
	for _, tt := range tests {
		for how, kill := range deaths {
			t.Run(tt.name+"/"+how, simulated(func(t *testing.T) {
				nodes, latency := variableDisks(t, len(tt.followers)+1)
				for i, d := range tt.followers {
					latency[i+1].Store(int64(d))
				}
				start, oldTerm := time.Now(), nodes[0].state.Raft.Load().CurrentTerm()
				kill(t, nodes[0])
				next := leaderOf(t, nodes[1:])
				took, term := time.Since(start), next.state.Raft.Load().CurrentTerm()
				// hashicorp/raft draws its timeouts at random, so the number of split votes varies. With two slow
				// followers, one is common, and about one run in a hundred has two.
				splitVotes := int(term - oldTerm - 1)
				if splitVotes > 4 {
					t.Errorf("the election took %d split votes, want at most 4", splitVotes)
				}
				// That allows for the timeouts, a whole election, the term's first entries and the split votes.
				if limit := 2*time.Second + time.Duration(5+4*max(splitVotes, 1))*slices.Max(tt.followers); took > limit {
					t.Errorf("the election took %v, want at most %v", took, limit)
				}
				next.write(t, "SET l w")
				t.Logf("no writes for %v, term %d", time.Since(start), term)
				time.Sleep(5 * time.Second)
				if now, ok := next.leadership.Serving(); !ok || now != term {
					t.Errorf("the leader of term %d did not last; it is in term %d", term, now)
				}
				if got := next.read(t, "EXISTS k l"); got != ":2\r\n" {
					t.Errorf("EXISTS k l = %q", got)
				}
				for _, tn := range nodes[1:] {
					if got := tn.state.Raft.Load().ReloadableConfig().ElectionTimeout; got != tn.timing.Heartbeat {
						t.Errorf("the election timeout of %s is still %v", tn.cfg.NodeID, got)
					}
				}
			}))
		}
	}
}

// A follower that timed out and then hears from its leader again has no new term to store.
func TestSameTermIsNotRewritten(t *testing.T) { simulate(t, testSameTermIsNotRewritten) }
func testSameTermIsNotRewritten(t *testing.T) {
	nodes, latency := variableDisks(t, 3)
	r := nodes[2].state.Raft.Load()
	_, votes := nodes[2].disk.Guard(r.Logs, r.Votes)
	latency[2].Store(int64(time.Second))
	start := time.Now()
	must(t, votes.SetUint64([]byte("CurrentTerm"), r.CurrentTerm()))
	if took := time.Since(start); took > 0 {
		t.Errorf("setting the same term waited %v for the disk", took)
	}
}

// A candidate does not wait for a voter that has stopped responding.
func TestCandidateGivesUpOnSilentVoters(t *testing.T) {
	simulate(t, testCandidateGivesUpOnSilentVoters)
}
func testCandidateGivesUpOnSilentVoters(t *testing.T) {
	w := newWorld(t, 2*time.Millisecond)
	nodes := []*testNode{w.newRegion().newNode("n1"), w.newRegion().newNode("n2"), w.newRegion().newNode("n3")}
	startTrio(t, nodes)
	alone := nodes[2]
	eventually(t, "n3 votes", func() bool { return len(alone.state.Voters()) == 3 })
	alone.region.cut.Store(true)
	defer alone.region.cut.Store(false)
	r := alone.state.Raft.Load()
	alone.trans.Campaign(background(t), func() bool { return true })
	eventually(t, "n3 waits for votes", func() bool { return r.ReloadableConfig().ElectionTimeout > alone.timing.Heartbeat })
	time.Sleep(2 * alone.timing.Heartbeat)
	if got := r.ReloadableConfig().ElectionTimeout; got != alone.timing.Heartbeat || r.State() != raft.Candidate {
		t.Errorf("n3 is a %v with an election timeout of %v, want a candidate with %v", r.State(), got, alone.timing.Heartbeat)
	}
}

// slowCompaction is a log store that takes a second to delete entries.
type slowCompaction struct{ raft.LogStore }

func (s slowCompaction) DeleteRange(first, last uint64) error {
	time.Sleep(time.Second)
	return s.LogStore.DeleteRange(first, last)
}

// A snapshot also changes Raft's configuration. One that outlasts an election must not bring back the
// suspended election timeout.
func TestSnapshotDuringElection(t *testing.T) { simulate(t, testSnapshotDuringElection) }
func testSnapshotDuringElection(t *testing.T) {
	w := newWorld(t, 2*time.Millisecond)
	nodes := []*testNode{w.newRegion().newNode("n1"), w.newRegion().newNode("n2"), w.newRegion().newNode("n3")}
	n := nodes[2]
	n.wrapLog = func(l raft.LogStore) raft.LogStore { return slowCompaction{l} }
	startTrio(t, nodes)
	eventually(t, "n3 votes", func() bool { return len(n.state.Voters()) == 3 })
	nodes[0].write(t, "SET k v")
	settle(t, nodes...)
	r := n.state.Raft.Load()
	n.trans.Campaign(background(t), func() bool { return true })
	for start := time.Now(); r.ReloadableConfig().ElectionTimeout == n.timing.Heartbeat; time.Sleep(100 * time.Microsecond) {
		if time.Since(start) > time.Second {
			t.Fatal("the election timeout was not suspended")
		}
	}
	must(t, n.snapshotter.Write(background(t), 0))
	time.Sleep(2 * n.timing.Leaderless)
	if got := r.ReloadableConfig().ElectionTimeout; got != n.timing.Heartbeat {
		t.Errorf("got an election timeout of %v, want %v", got, n.timing.Heartbeat)
	}
}
