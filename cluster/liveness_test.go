package cluster

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/tests/support/memnet"
	"github.com/raftkv/raftkv/tests/support/tier"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed of TestLiveness")
	seedCount = flag.Uint64("seeds", tier.Size[uint64](6, 200), "how many seeds TestLiveness runs")
)

const (
	// maxOutage is the bound in guarantees.md on the time without writes or reads.
	maxOutage = 10 * time.Second
	// maxReplyTime is the bound in guarantees.md on the wait for any reply, at any node.
	maxReplyTime = 36 * time.Second
	// permanentPhase is long enough for a fault that starts late in it to cause an outage above maxOutage.
	permanentPhase = 16 * time.Second
	// Elections have ended once a term has lasted for stableTerm. That must happen within maxUnrest.
	stableTerm, maxUnrest = 15 * time.Second, 60 * time.Second
)

// TestLiveness injects random faults into a cluster on simulated time. Then it heals everything inside a
// majority of the voters, the core, and makes all other faults permanent. Writes and reads through each
// member of the core must succeed from then on, and elections must end. Once the faults are healed, a transfer
// to any healthy voter must succeed. Odd seeds have three voters, and even seeds five.
//
// A seed fixes the faults, but not the order of goroutines or Raft's timeouts, so a failure may need
// -count to recur. With -v, a single seed prints the nodes' logs, and several print the outages by fault.
func TestLiveness(t *testing.T) {
	t.Parallel()
	var outages outageTable
	t.Cleanup(func() { t.Log("\n" + outages.String()) })
	for seed := *firstSeed; seed < *firstSeed+*seedCount; seed++ {
		t.Run(fmt.Sprint(seed), simulated(func(t *testing.T) {
			s := newSimulation(t, seed, 5-2*int(seed%2))
			handicap := s.handicapCore(seed)
			s.runRandomFaults()
			outage := s.runPermanentFaults(s.drawPermanentFaults)
			kinds := append(s.permanentKinds(), cmp.Or(handicap, "all"))
			t.Logf("seed %d: no writes for %v with %q", seed, outage.Round(ms), kinds)
			if handicap != "" { // such seeds have rows of their own
				kinds = []string{handicap}
			}
			outages.add(kinds, outage)
			s.awaitStableLeader()
			if seed%5 == 0 { // it takes as long as the rest
				s.clients.awaitReplies(maxReplyTime)
			}
			s.checkTransfer()
		}))
	}
}

// A simulation is a cluster with clients, whose nodes, links and disks can fail.
type simulation struct {
	t         *testing.T
	ctx       context.Context // canceled when the simulation ends
	tasks     sync.WaitGroup
	log       *slog.Logger
	fabric    *memnet.Fabric
	clients   *simClients
	termBegan atomic.Int64 // when a member of the core last entered a new term, in Unix nanoseconds

	nodes []*simNode
	// core is the majority that ends up healthy. The nodes do not know it. It is chosen first, because
	// some faults cannot be healed without a leader, and must spare it.
	core, outsiders []*simNode

	// Owned by the test's goroutine.
	distant *simNode // may be nil
	rand    *rand.Rand
	effects []*effect // in force
}

func newSimulation(t *testing.T, seed uint64, voters int) *simulation {
	s := &simulation{t: t, fabric: memnet.NewFabric(seed), rand: rand.New(rand.NewPCG(seed, 1))}
	s.log = simLogger(t, "test", 100)
	var cancel context.CancelFunc
	s.ctx, cancel = context.WithCancel(context.Background())
	for i := range voters {
		s.nodes = append(s.nodes, newSimNode(s, fmt.Sprint("n", i+1)))
	}
	shuffled := s.shuffle(s.nodes)
	s.core, s.outsiders = shuffled[:voters/2+1], shuffled[voters/2+1:]
	s.clients = newSimClients(s, pick(s.rand, 10, 2000, 2000))
	t.Cleanup(func() {
		cancel()
		s.fabric.Close()
		s.tasks.Wait()
		for _, n := range s.nodes {
			n.hold()
		}
	})
	s.form()
	s.log.Info("the cluster is ready", "core", s.core, "value-size", len(s.clients.value))
	s.clients.start()
	var seen uint64
	s.every(100*ms, func(context.Context) {
		for _, n := range s.core {
			if node := n.running(); node != nil && node.state.Term() > seen {
				seen = node.state.Term()
				s.termBegan.Store(time.Now().UnixNano())
			}
		}
	})
	return s
}

// form starts the nodes and makes them voters of one cluster.
func (s *simulation) form() {
	for _, n := range s.nodes {
		n.release()
	}
	first := s.nodes[0].running()
	for _, n := range s.nodes[1:] {
		addMember(s.t, &testNode{Node: first}, api.JoinRequest{ID: n.id, Raft: n.host.Addr()})
	}
	eventually(s.t, "all nodes vote", func() bool {
		return !slices.ContainsFunc(s.nodes, func(n *simNode) bool { return len(n.running().state.Voters()) < len(s.nodes) })
	})
}

// handicapCore makes the cluster slow for five seeds in eleven, and returns the name of that condition. Such a core
// still works, and must meet the same bound.
func (s *simulation) handicapCore(seed uint64) string {
	switch seed % 11 {
	case 5:
		for _, n := range s.core {
			n.disk.inject(diskFault{stores: allStores, latency: 100 * ms})
		}
		return "core with 100 ms syncs"
	case 6:
		s.delayAllLinks(50 * ms)
		return "core 100 ms apart"
	case 7:
		s.core[len(s.core)-1].disk.inject(diskFault{stores: logStore, latency: 350 * ms})
		return "a core disk of 350 ms"
	case 8, 9:
		s.moveAway(pick(s.rand, s.nodes...), pick(s.rand, 40*ms, 120*ms, 120*ms))
		return "one voter 40 or 120 ms away"
	}
	return ""
}

func (s *simulation) delayAllLinks(oneWay time.Duration) {
	for _, from := range s.nodes {
		for _, to := range s.nodes {
			s.fabric.Impair(from.host, to.host, memnet.Impairment{Delay: oneWay})
		}
	}
}

// moveAway gives a node the given round trip to all others.
func (s *simulation) moveAway(n *simNode, roundTrip time.Duration) {
	s.log.Info("distant", "node", n, "round-trip", roundTrip)
	s.distant = n
	for _, other := range (fault{s, "", n}).others() {
		s.fabric.Impair(n.host, other.host, memnet.Impairment{Delay: roundTrip / 2})
		s.fabric.Impair(other.host, n.host, memnet.Impairment{Delay: roundTrip / 2})
	}
}

// runRandomFaults starts up to eight faults on any nodes, most of which heal after a while.
func (s *simulation) runRandomFaults() {
	eventually(s.t, "a leader", func() bool { return s.leader() != nil })
	s.favorOutsider()
	time.Sleep(s.between(0, time.Second))
	for range s.rand.IntN(9) {
		s.inject(pick(s.rand, faultKinds...), pick(s.rand, s.nodes...))
		time.Sleep(s.between(0, 2*time.Second))
		s.heal(func(*effect) bool { return s.rand.IntN(2) == 0 })
	}
}

// favorOutsider usually tries to make an outsider the leader, because the faults of a leader matter most.
func (s *simulation) favorOutsider() {
	target, leader := pick(s.rand, s.outsiders...), s.leader().running()
	if s.rand.IntN(3) > 0 && leader != nil {
		ctx, cancel := context.WithTimeout(s.ctx, time.Second)
		defer cancel()
		_ = leader.Transfer(ctx, target.id) // any leader will do
	}
}

// drawPermanentFaults gives each outsider one or two new faults, at once or a little later. Some are also meant to lead.
func (s *simulation) drawPermanentFaults() {
	s.favorOutsider()
	for _, n := range s.outsiders {
		if s.rand.IntN(3) == 0 {
			time.Sleep(s.between(0, 2*time.Second))
		}
		for range 1 + s.rand.IntN(2) {
			s.inject(pick(s.rand, faultKinds...), n)
		}
		if s.rand.IntN(3) == 0 {
			s.inject(pick(s.rand, transfers, transfers, leaderPriority), n)
		}
	}
}

// runPermanentFaults heals the core, calls inject, and checks what the clients see afterward. It returns
// the longest time for which writes failed through a member of the core.
func (s *simulation) runPermanentFaults(inject func()) (outage time.Duration) {
	return s.runPhase(inject, func() bool { return false })
}

// runPhase implements runPermanentFaults. The phase ends early if done reports true.
func (s *simulation) runPhase(inject func(), done func() bool) (outage time.Duration) {
	s.heal(func(e *effect) bool { return e.within(s.core) })
	healed := time.Now()
	s.log.Info("the core is healthy", "faults", s.permanentKinds())
	inject()
	for end := healed.Add(permanentPhase); time.Now().Before(end) && !done(); {
		time.Sleep(min(time.Until(end), 500*ms))
	}
	for _, n := range s.core {
		for _, write := range []bool{true, false} {
			from, length := s.clients.longestOutage(n, write, healed)
			if write {
				outage = max(outage, length)
			}
			if length > maxOutage {
				s.t.Errorf("no %s through %s for %v from %s, with the faults %q; last error: %v",
					requestName(write), n, length, simTime(from), s.permanentKinds(), s.clients.lastError(n, write))
			}
		}
	}
	s.log.Info("the permanent phase ends", "outage", outage, "faults", s.permanentKinds())
	return outage
}

// awaitStableLeader fails the test unless elections end, while the faults go on and no operator asks for any.
func (s *simulation) awaitStableLeader() {
	s.heal(func(e *effect) bool { return e.kind == transfers.name })
	for end := time.Now().Add(maxUnrest); time.Since(time.Unix(0, s.termBegan.Load())) < stableTerm; time.Sleep(100 * ms) {
		if time.Now().After(end) {
			s.t.Errorf("elections do not end, with the faults %q", s.permanentKinds())
			return
		}
	}
}

// checkTransfer heals all faults, and fails the test unless leadership can then be transferred to a healthy voter: the
// distant one, or a member of the core. The voter may first have to reconnect and catch up.
func (s *simulation) checkTransfer() {
	s.heal(func(*effect) bool { return true })
	target := s.core[0]
	if s.distant != nil && !slices.ContainsFunc(s.effects, func(e *effect) bool { return e.nodes[0] == s.distant }) {
		target = s.distant
	}
	err := error(api.ErrNoLeader)
	for end := time.Now().Add(maxUnrest); err != nil && time.Now().Before(end); time.Sleep(100 * ms) {
		if leader := s.leader().running(); leader != nil {
			err = leader.Transfer(s.ctx, target.id)
		}
	}
	if err != nil {
		s.t.Errorf("no transfer to %s within %v: %v", target, maxUnrest, err)
	}
}

// every calls f in the background, then again after each pause, until the returned function is called.
func (s *simulation) every(pause time.Duration, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(s.ctx)
	done := make(chan struct{})
	s.tasks.Go(func() {
		defer close(done)
		for ; ctx.Err() == nil; sleep.For(ctx, pause) {
			f(ctx)
		}
	})
	return func() {
		cancel()
		<-done
	}
}

// leader returns the node that serves in the highest term, or nil.
func (s *simulation) leader() (leader *simNode) {
	var highest uint64
	for _, n := range s.nodes {
		if node := n.running(); node != nil {
			if term, ok := node.leadership.Serving(); ok && term > highest {
				leader, highest = n, term
			}
		}
	}
	return leader
}

func (s *simulation) between(shortest, longest time.Duration) time.Duration {
	return (shortest + time.Duration(s.rand.Int64N(int64(longest-shortest)))).Truncate(time.Millisecond)
}

func (s *simulation) shuffle(nodes []*simNode) []*simNode {
	nodes = slices.Clone(nodes)
	s.rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// outageTable collects each seed's longest outage under every kind of fault that was permanent in it.
type outageTable struct {
	mu     sync.Mutex
	byKind map[string][]time.Duration // guarded by mu
}

func (o *outageTable) add(kinds []string, outage time.Duration) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byKind == nil {
		o.byKind = map[string][]time.Duration{}
	}
	for _, kind := range kinds {
		o.byKind[kind] = append(o.byKind[kind], outage)
	}
}

func (o *outageTable) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%-28s %5s %6s %6s %6s %6s\n", "seconds without writes", "seeds", "p50", "p90", "p99", "max")
	for _, kind := range slices.Sorted(maps.Keys(o.byKind)) {
		sorted := slices.Sorted(slices.Values(o.byKind[kind]))
		at := func(percent int) float64 { return sorted[(len(sorted)*percent+99)/100-1].Seconds() }
		fmt.Fprintf(&b, "%-28s %5d %6.1f %6.1f %6.1f %6.1f\n", kind, len(sorted), at(50), at(90), at(99), at(100))
	}
	return b.String()
}
