//go:build integration || race

package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/replica"
	"github.com/raftkv/raftkv/tests/support/tier"
)

// The leader appends 1,000 entries a second. At this round trip, hashicorp/raft alone sends 430 to a
// learner that is catching up, and 850 afterward.
func TestFarLearnerKeepsUp(t *testing.T) { simulate(t, testFarLearnerKeepsUp) }
func testFarLearnerKeepsUp(t *testing.T) {
	const roundTrip = 150 * time.Millisecond
	voters, learner := twoRegionsIn(t, newWorld(t, roundTrip))
	learner.stop(t)
	write := func(d time.Duration) {
		for end := time.Now().Add(d); time.Now().Before(end); {
			voters[0].write(t, "INCR n")
		}
	}
	lag := func() uint64 { return voters[0].state.Raft.Load().LastIndex() - learner.state.Raft.Load().LastIndex() }
	write(time.Second / 2)
	learner.run(t, "n4", voters[1].addr)
	backlog := lag()
	eventually(t, "the learner receives entries", func() bool { return lag() < backlog })
	if time.Sleep(2 * roundTrip); lag() > 0 {
		t.Errorf("%d of %d entries are missing after two more round trips", lag(), backlog)
	}
	eventually(t, "the learner has caught up", func() bool { return learner.RecoveryPoint().Age < 2*roundTrip })
	write(tier.Size(time.Second, 20*time.Second))
	if got, inFlight := lag(), uint64(roundTrip/entryTime); got > inFlight {
		t.Errorf("the learner lags by %d entries, want at most %d", got, inFlight)
	}
	if got := learner.RecoveryPoint(); got.Age > 3*roundTrip {
		t.Errorf("recovery point = %v, want at most %v", got.Age, 3*roundTrip)
	}
	if got, want := learner.read(t, "GET n"), voters[0].read(t, "GET n"); got != want {
		t.Errorf("GET n = %q, want %q", got, want)
	}
}

// A change of route must not leave replication with the window of a local network.
func TestReplicationFollowsLongerRoundTrip(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const roundTrip = 480 * time.Millisecond
		w := newWorld(t, 100*time.Microsecond)
		voters, learner := twoRegionsIn(t, w)
		time.Sleep(time.Second) // the leader measures the short round trip
		w.roundTrip.Store(int64(roundTrip))
		for end := time.Now().Add(8 * time.Second); time.Now().Before(end); {
			voters[0].write(t, "INCR n")
		}
		lag := voters[0].state.Raft.Load().LastIndex() - learner.state.Raft.Load().LastIndex()
		if inFlight := uint64(roundTrip / entryTime); lag > inFlight {
			t.Errorf("the learner lags by %d entries, want at most %d", lag, inFlight)
		}
	})
}

// A member syncs each request separately. If its disk is slow, a wide window must not fill up with small requests,
// because its clients would wait for all of them.
func TestDistantSlowDiskLagsLittle(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct{ roundTrip, write time.Duration }{{384 * ms, 350 * ms}, {150 * ms, 100 * ms}} {
		t.Run(fmt.Sprint(tt.roundTrip, " and ", tt.write), simulated(func(t *testing.T) {
			w, write := newWorld(t, tt.roundTrip), new(atomic.Int64)
			near, far := w.newRegion(), w.newRegion().newNode("n3")
			far.onDiskWrite = func() { time.Sleep(time.Duration(write.Load())) }
			nodes := []*testNode{near.newNode("n1"), near.newNode("n2"), far}
			startTrio(t, nodes)
			settle(t, nodes...)
			write.Store(int64(tt.write))
			const interval, adapting, writes = 25 * ms, 480, 880
			var indexes []uint64 // of the writes so far
			var worst time.Duration
			for i := range writes {
				nodes[0].write(t, "INCR n")
				indexes = append(indexes, nodes[0].state.Raft.Load().LastIndex())
				time.Sleep(interval)
				if stored, _ := slices.BinarySearch(indexes, far.state.Raft.Load().LastIndex()+1); i >= adapting {
					worst = max(worst, time.Duration(len(indexes)-stored)*interval)
				}
			}
			if limit := tt.roundTrip + 4*tt.write; worst > limit {
				t.Errorf("the member lags by up to %v, want at most %v", worst, limit)
			}
		}))
	}
}

func TestFarLearnerRecoversFromCompaction(t *testing.T) {
	simulate(t, testFarLearnerRecoversFromCompaction)
}
func testFarLearnerRecoversFromCompaction(t *testing.T) {
	voters, learner := twoRegions(t)
	stop := startWriters(voters[:1])
	learner.region.cut.Store(true)
	time.Sleep(300 * time.Millisecond)
	voters[0].dropLog(t) // including the entries that the full pipeline has not sent yet
	learner.region.cut.Store(false)
	healed := time.Now()
	eventually(t, "the learner catches up under load", func() bool {
		point := learner.RecoveryPoint()
		return point.Age < time.Since(healed)
	})
	keys := stop()
	if got, want := learner.read(t, "EXISTS "+strings.Join(keys, " ")), fmt.Sprintf(":%d\r\n", len(keys)); got != want {
		t.Errorf("the learner has %q of the acknowledged keys, want %q", got, want)
	}
	if got := voters[0].Local().Syncs.Full; got != 1 {
		t.Errorf("the leader sent %d snapshots, want 1", got)
	}
}

// Connecting to the leader takes longer than the voters' heartbeat timeout.
func TestFarLearnerServesClients(t *testing.T) { simulate(t, testFarLearnerServesClients) }
func testFarLearnerServesClients(t *testing.T) {
	const roundTrip = 160 * time.Millisecond
	voters, learner := twoRegionsIn(t, newWorld(t, roundTrip))
	must(t, voters[0].Transfer(background(t), "n2"))
	_, err := learner.relay("SET connected 1")
	must(t, err)
	time.Sleep(2 * time.Second)
	timed := func(what, want string, run func() string) {
		t.Helper()
		start := time.Now()
		if got, took := run(), time.Since(start); got != want || took > roundTrip*5/4 {
			t.Errorf("%s = %q after %v, want %q after one round trip", what, got, took, want)
		}
	}
	for i := range 5 {
		timed("INCR", fmt.Sprintf(":%d\r\n", i+1), func() string {
			reply, err := learner.relay("INCR n")
			must(t, err)
			return reply
		})
		timed("GET", fmt.Sprintf("$1\r\n%d\r\n", i+1), func() string { return learner.read(t, "GET n") })
	}
	must(t, learner.Publish(background(t), []api.Message{{Channel: []byte("c")}}))
}

func TestVotersDoNotWaitForLearner(t *testing.T) { simulate(t, testVotersDoNotWaitForLearner) }
func testVotersDoNotWaitForLearner(t *testing.T) {
	voters, learner := twoRegions(t)
	leader := voters[0]
	eventually(t, "the leader finds the learner distant", func() bool { return leader.Members()[3].Distant })
	if slices.ContainsFunc(learner.Members(), func(m api.MemberStatus) bool { return m.Distant }) {
		t.Error("the learner hides a member from its clients")
	}
	check := func(state string, statusTimeout time.Duration, reachable bool) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), statusTimeout)
		defer cancel()
		start := time.Now()
		leader.write(t, "SET k v")
		voters[1].read(t, "GET k")
		leader.snapshotter.MyTurn()
		if got := leader.Status(ctx).Nodes[3].Reachable; got != reachable || time.Since(start) >= farRoundTrip {
			t.Errorf("%s: reachable = %v after %v, want %v without a round trip", state, got, time.Since(start), reachable)
		}
	}
	check("healthy", 100*time.Millisecond, true)
	learner.region.cut.Store(true)
	time.Sleep(4 * time.Second)
	check("cut off", time.Second, false)
}

func TestThreeRegionsFailOver(t *testing.T) {
	for name, perRegion := range map[string][]int{"three voters": {1, 1, 1}, "five voters": {2, 2, 1}} {
		t.Run(name, simulated(func(t *testing.T) {
			w := newWorld(t, farRoundTrip)
			var nodes []*testNode
			for _, count := range perRegion {
				r := w.newRegion()
				for range count {
					tn := r.newNode(fmt.Sprint("n", len(nodes)+1))
					tn.network, nodes = replica.WAN, append(nodes, tn)
				}
			}
			startTrio(t, nodes)
			lost := leaderOf(t, nodes).region
			survivors := slices.DeleteFunc(slices.Clone(nodes), func(tn *testNode) bool { return tn.region == lost })
			writers := startWriters(nodes)
			time.Sleep(time.Second)
			lost.cut.Store(true)
			cut := time.Now()
			leaderOf(t, survivors).write(t, "SET after 1")
			if took := time.Since(cut); took > 15*time.Second {
				t.Errorf("the failover took %v", took)
			}
			time.Sleep(time.Second)
			lost.cut.Store(false)
			acknowledged := writers()
			if len(acknowledged) < 10 {
				t.Fatalf("only %d writes were acknowledged", len(acknowledged))
			}
			exists := "EXISTS after " + strings.Join(acknowledged, " ")
			for _, tn := range nodes {
				eventually(t, "a leader is known", func() bool { _, _, ok := tn.Leader(); return ok })
				if got, want := tn.read(t, exists), fmt.Sprintf(":%d\r\n", len(acknowledged)+1); got != want {
					t.Errorf("%s has %q of the acknowledged keys, want %q", tn.cfg.NodeID, got, want)
				}
			}
		}))
	}
}

// startWriters writes new keys at every node. stop returns those that were acknowledged.
func startWriters(nodes []*testNode) (stop func() []string) {
	var stopped atomic.Bool
	var wg sync.WaitGroup
	keys := make([][]string, len(nodes))
	for i, tn := range nodes {
		wg.Go(func() {
			for n := 0; !stopped.Load(); n++ {
				key := fmt.Sprint(i, ":", n)
				if _, err := tn.do(0, words("SET "+key+" v")); err == nil {
					keys[i] = append(keys[i], key)
				}
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	return func() []string {
		stopped.Store(true)
		wg.Wait()
		return slices.Concat(keys...)
	}
}
