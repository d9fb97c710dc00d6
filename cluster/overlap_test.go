package cluster

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/fsm/system"
)

const distance = 20 * time.Millisecond

// distantTrio starts nodes with a long round trip, and returns once the leader has measured it.
func distantTrio(t *testing.T, configure func(*testNode)) []*testNode {
	t.Helper()
	var nodes []*testNode
	w := newWorld(t, distance)
	for _, id := range []string{"n1", "n2", "n3"} {
		tn := w.newRegion().newNode(id)
		configure(tn)
		nodes = append(nodes, tn)
	}
	startTrio(t, nodes)
	leader := leaderOf(t, nodes)
	for end := time.Now().Add(2500 * time.Millisecond); time.Now().Before(end); time.Sleep(5 * distance) {
		leader.write(t, "DEL unused")
	}
	return nodes
}

// writeLatencies returns the sorted latencies of clients that pause at random, in round trips.
func writeLatencies(t *testing.T, tn *testNode) (all []float64) {
	var mu sync.Mutex
	var clients sync.WaitGroup
	for c := range 20 {
		clients.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(c), 1))
			for range 8 {
				time.Sleep(time.Duration(rnd.Int64N(int64(4 * distance))))
				start := time.Now()
				if got := tn.submitAll([]string{"INCR n"})[0]; got.err != nil {
					t.Error(got.err)
				}
				mu.Lock()
				all = append(all, float64(time.Since(start))/float64(distance))
				mu.Unlock()
			}
		})
	}
	clients.Wait()
	slices.Sort(all)
	return all
}

// A write does not wait for the previous entry's commit, even with an idle client blocked on a key.
func TestDistantWritesOverlap(t *testing.T) { simulate(t, testDistantWritesOverlap) }
func testDistantWritesOverlap(t *testing.T) {
	nodes := distantTrio(t, func(*testNode) {})
	leader := leaderOf(t, nodes)
	blocked := leader.waiter(t, "BLPOP q 0")
	for tn, limit := range map[*testNode]float64{leader: 1.3, othersOf(nodes, leader)[0]: 2.3} {
		tn.submitAll([]string{"DEL unused"}) // opens a follower's feed
		all := writeLatencies(t, tn)
		if got := all[len(all)*9/10]; got > limit {
			t.Errorf("%s: a tenth of the writes took %.2f round trips or more, want at most %.1f", tn.cfg.NodeID, got, limit)
		}
	}
	leader.write(t, "RPUSH q x")
	blocked.want("*2 $1 q $1 x")
}

// The rest of a proposal whose entry was cut short runs before its connection's next proposal, which is
// too large to share that entry.
func TestOverlapKeepsConnectionOrder(t *testing.T) { simulate(t, testOverlapKeepsConnectionOrder) }
func testOverlapKeepsConnectionOrder(t *testing.T) {
	leader := leaderOf(t, distantTrio(t, func(tn *testNode) { tn.entrySteps = 100 }))
	got := leader.submitAll([]string{expensive("n"), expensive("n")}, []string{"INCR n", "SET large " + strings.Repeat("x", 300<<10)})
	if want := []outcomeOf{{":1\r\n:2\r\n", nil}, {":3\r\n+OK\r\n", nil}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// Pipelines are applied once and in order while entries overlap, are cut short, and leadership moves.
func TestOverlapAcrossTransfers(t *testing.T) { simulate(t, testOverlapAcrossTransfers) }
func testOverlapAcrossTransfers(t *testing.T) {
	nodes := distantTrio(t, func(tn *testNode) { tn.entrySteps = 5000 })
	var stop atomic.Bool
	var clients sync.WaitGroup
	counts := make([]int, 2*len(nodes))
	for c := range counts {
		clients.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(c), 1))
			for !stop.Load() && !t.Failed() {
				runPipeline(t, nodes[c%len(nodes)], rnd, fmt.Sprint("n", c), &counts[c])
				time.Sleep(time.Duration(rnd.Int64N(int64(2 * distance))))
			}
		})
	}
	for range 3 {
		time.Sleep(30 * distance)
		leader := leaderOf(t, nodes)
		must(t, leader.Transfer(background(t), othersOf(nodes, leader)[0].cfg.NodeID))
	}
	stop.Store(true)
	clients.Wait()
	for c, n := range counts {
		if got := nodes[0].read(t, fmt.Sprint("GET n", c)); got != bulkOf(n) {
			t.Errorf("got %q for client %d, which was acknowledged %d increments", got, c, n)
		}
	}
}

// The entries that a leader has in flight when it stops are applied at most once, and at least once if
// they were acknowledged.
func TestOverlapAcrossFailure(t *testing.T) { simulate(t, testOverlapAcrossFailure) }
func testOverlapAcrossFailure(t *testing.T) {
	nodes := distantTrio(t, func(*testNode) {})
	leader := leaderOf(t, nodes)
	survivor := othersOf(nodes, leader)[0]
	const writes = 60
	var clients sync.WaitGroup
	for i := range writes {
		clients.Go(func() {
			time.Sleep(time.Duration(i) * time.Millisecond)
			if got, err := survivor.relay(fmt.Sprint("INCR n", i)); got != ":1\r\n" {
				t.Errorf("write %d: got %q, %v", i, got, err)
			}
		})
	}
	time.Sleep(2 * distance)
	leader.stop(t)
	clients.Wait()
	for i := range writes {
		if got := survivor.read(t, fmt.Sprint("GET n", i)); got != bulkOf(1) {
			t.Errorf("write %d: the counter is %q", i, got)
		}
	}
}

// A leader that stops under load finishes the entries in flight and proposes no more, so every outcome is known.
func TestOverlapEndsAtShutdown(t *testing.T) { simulate(t, testOverlapEndsAtShutdown) }
func testOverlapEndsAtShutdown(t *testing.T) {
	leader := leaderOf(t, distantTrio(t, func(*testNode) {}))
	var clients sync.WaitGroup
	for c := range 10 {
		clients.Go(func() {
			var err error
			for rnd := rand.New(rand.NewPCG(uint64(c), 1)); err == nil; time.Sleep(time.Duration(rnd.Int64N(int64(distance)))) {
				err = leader.submitAll([]string{"INCR n"})[0].err
			}
			if !errors.Is(err, api.ErrShutdown) {
				t.Errorf("got %v, want %v", err, api.ErrShutdown)
			}
		})
	}
	time.Sleep(10 * distance)
	start := time.Now()
	leader.stop(t)
	if took := time.Since(start); took > 5*distance {
		t.Errorf("Stop took %s with a round trip of %s", took, distance)
	}
	clients.Wait()
}

// A blocked client is served by the push's own entry, although a pop follows the push closely.
func TestOverlapServesBlockedClientsFirst(t *testing.T) {
	simulate(t, testOverlapServesBlockedClientsFirst)
}

func testOverlapServesBlockedClientsFirst(t *testing.T) {
	leader := leaderOf(t, distantTrio(t, func(*testNode) {}))
	blocked := leader.waiter(t, "BLPOP q 0")
	var clients sync.WaitGroup
	for _, line := range []string{"SET other 1", "RPUSH q x", "LPOP q"} {
		clients.Go(func() { leader.submitAll([]string{line}) })
		time.Sleep(distance / 4)
	}
	clients.Wait()
	blocked.want("*2 $1 q $1 x")
}

// Entries that were built before the keyspace reached maxmemory neither exceed it nor fail.
func TestOverlapKeepsMaxMemory(t *testing.T) { simulate(t, testOverlapKeepsMaxMemory) }
func testOverlapKeepsMaxMemory(t *testing.T) {
	const limit, size = 50_000, 2000
	leader := leaderOf(t, distantTrio(t, func(tn *testNode) { tn.evicting(limit) }))
	policy := slices.Index(system.Policies[:], "allkeys-lru")
	must(t, leader.proposer.ProposeSystem(background(t), system.SettingsSet(system.Value{Name: system.MaxMemoryPolicy, N: int64(policy)})))
	var clients sync.WaitGroup
	for i := range 100 {
		clients.Go(func() {
			got := leader.submitAll([]string{fmt.Sprintf("SET key%d %s", i, strings.Repeat("x", size))})[0]
			if bytes := leader.machine.Bytes(); got.reply != "+OK\r\n" || bytes > limit+size*3/2 {
				t.Errorf("got %v with %d bytes; the limit is %d", got, bytes, limit)
			}
		})
		time.Sleep(time.Millisecond)
	}
	clients.Wait()
}

// One connection's bulk load does not pay a round trip for every MiB.
func TestDistantEntriesGrow(t *testing.T) { simulate(t, testDistantEntriesGrow) }
func testDistantEntriesGrow(t *testing.T) {
	nodes := distantTrio(t, func(*testNode) {})
	leader := leaderOf(t, nodes)
	load := slices.Repeat([][]string{{"SET k " + strings.Repeat("x", 200<<10)}}, 40)
	leader.submitAll(load...)
	start := time.Now()
	for _, got := range leader.submitAll(load...) {
		if want := (outcomeOf{"+OK\r\n", nil}); got != want {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
	if took := time.Since(start); took > 3*distance {
		t.Errorf("8 MB took %v, want at most three round trips", took)
	}
	must(t, leader.Transfer(background(t), othersOf(nodes, leader)[0].cfg.NodeID))
	if got := leader.EntrySize(); got != 1<<20 {
		t.Errorf("a former leader's entry size is %d, want 1 MiB", got)
	}
}

// roomEvictor reports the given free memory.
type roomEvictor struct {
	Evictor
	room *atomic.Int64
}

func (e roomEvictor) Room() int64 { return e.room.Load() }

// Raft reads entries in batches of a fixed number, which a member must be able to hold.
func TestLargeEntriesNeedMemory(t *testing.T) { simulate(t, testLargeEntriesNeedMemory) }
func testLargeEntriesNeedMemory(t *testing.T) {
	var room atomic.Int64
	room.Store(1 << 40)
	leader := leaderOf(t, distantTrio(t, func(tn *testNode) {
		tn.evicting(0)
		newEvictor := tn.evictor
		tn.evictor = func() Evictor { return roomEvictor{newEvictor(), &room} }
	}))
	leader.submitAll(slices.Repeat([][]string{{"SET k " + strings.Repeat("x", 200<<10)}}, 10)...)
	if got := leader.EntrySize(); got <= 1<<20 {
		t.Errorf("with free memory, the entry size is %d, want more than 1 MiB", got)
	}
	room.Store(100 << 20)
	if got := leader.EntrySize(); got != 1<<20 {
		t.Errorf("with little free memory, the entry size is %d, want 1 MiB", got)
	}
}
