package groups

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftkv/raftkv/cluster/api"
	"github.com/raftkv/raftkv/cluster/internal/task"
	"github.com/raftkv/raftkv/cluster/sys/sleep"
	"github.com/raftkv/raftkv/fsm"
	"github.com/raftkv/raftkv/fsm/entry"
	"github.com/raftkv/raftkv/fsm/feature"
	"github.com/raftkv/raftkv/fsm/shard"
	"github.com/raftkv/raftkv/fsm/shard/global"
	"github.com/raftkv/raftkv/fsm/system"
	"github.com/raftkv/raftkv/resp"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the heap is small, so it would be collected all the time
	m.Run()
}

// The simulated one-way network delay and commit latency.
const (
	simDelay  = 250 * time.Microsecond
	simCommit = time.Millisecond
)

// sim runs real Coordinators and Machines on imitated logs and an imitated network, inside a synctest bubble.
type sim struct {
	t                        *testing.T
	wg                       sync.WaitGroup
	version                  uint64      // of new groups
	lossy                    atomic.Bool // messages are lost, or delivered again later
	messages, bytes, entries atomic.Int64
	logged                   atomic.Int64 // bytes of system commands
	// copyDelay is added to each message with a full payload, in nanoseconds.
	copyDelay atomic.Int64

	mu     sync.Mutex // serializes all logs, so that invariants across groups can be checked
	rand   *rand.Rand
	groups []*simGroup
	onStep func(*simGroup, shard.Op) // called with mu held
}

// simGroup is a group of one node, whose Raft address is the group's name.
type simGroup struct {
	*Coordinator
	sim      *sim
	name     string
	skew     int64 // of its log time
	term     atomic.Uint64
	down     atomic.Bool
	diskFull atomic.Bool
	headroom atomic.Int64
	full     atomic.Pointer[Headroom] // if set, it replaces headroom
	knows    atomic.Uint64            // the newest version that its binary supports
	elected  task.Signal
	onApply  func(fsm.Position, *entry.Batch) // called after each entry, with sim.mu held

	resources atomic.Pointer[api.Resources]
}

func newSim(t *testing.T, seed uint64) *sim { return newSimAt(t, seed, feature.Newest) }

func newSimAt(t *testing.T, seed, version uint64) *sim {
	s := &sim{t: t, version: version, rand: rand.New(rand.NewPCG(seed, 0))}
	t.Cleanup(s.wg.Wait)
	s.start(shard.Home).set(system.CrossSlot, system.CrossSlotRefuse)
	return s
}

func (s *sim) intN(n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rand.IntN(n)
}

// start runs a new group, which takes over the address of any group with the same name.
func (s *sim) start(name string) *simGroup {
	g := &simGroup{sim: s, name: name, skew: int64(s.intN(1e6))}
	g.term.Store(1)
	g.knows.Store(feature.Newest)
	g.headroom.Store(math.MaxInt64)
	g.Coordinator = New(Config{Replica: g, Upgrader: g, Secrets: new(simSecrets), Machine: fsm.New(), Send: s.send, Log: slog.New(slog.DiscardHandler), LeaderWait: time.Second})
	g.resources.Store(new(api.Resources))
	g.OnResources(func(context.Context) api.Resources { return *g.resources.Load() })
	cmds := []entry.Command{system.ClusterInit(fmt.Sprint("id-", len(s.groups))), system.ClusterVersion(s.version)}
	if name != shard.Home {
		cmds = append(cmds, (&shard.Step{Op: shard.Await, Name: name}).Command())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	g.apply(entry.Proposal{System: true, Commands: cmds})
	s.groups = append(s.groups, g)
	s.wg.Go(func() { g.Run(s.t.Context()) })
	return g
}

func (s *sim) add(name string) *simGroup {
	g := s.start(name)
	s.change(api.GroupChange{Op: api.AddGroup, Name: name, Raft: name})
	return g
}

// preset gives an empty cluster the slot map that adding groups one by one would leave, up to a total of n.
// Simulating those moves would take the work of n machines.
func (s *sim) preset(n int) {
	home := s.groups[0]
	home.setDown(true)
	defer home.setDown(false)
	m := home.state().Map
	for i := 2; i <= n; i++ {
		g := s.start(fmt.Sprint("g", i))
		g.setDown(true)
		defer g.setDown(false)
		m.Put(shard.Group{Name: g.name, ID: g.Machine.ClusterID(), Replacement: true}) // only then may a map give it slots
		m.Plan = rebalance(&m.Directory)
	}
	for _, g := range s.groups {
		m.Peers = append(m.Peers, shard.Peer{Name: g.name, ID: g.Machine.ClusterID(), Nodes: g.nodes()})
	}
	m.Revision, m.Owners = 1, slices.Clone(m.Plan)
	for i := range m.Owners[1:] {
		m.Owners[i+1].Epoch = 2
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	rest := shard.Move{Target: "g2", Slots: shard.Range{First: m.Plan[1].Slots.First, Last: resp.Slots - 1}}
	for _, g := range s.groups {
		ops := []shard.Op{shard.Enroll, shard.Reinstate}
		if g == home {
			ops = []shard.Op{shard.Configure, shard.Open, shard.Freeze, shard.Give, shard.Done, shard.Learn}
		}
		for _, op := range ops {
			if err := g.applySystem((&shard.Step{Op: op, Map: m, Move: rest}).Command()); err != nil {
				s.t.Fatal(err)
			}
		}
	}
}

func (s *sim) group(name string) *simGroup {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range slices.Backward(s.groups) {
		if g.name == name {
			return g
		}
	}
	return nil
}

func (s *sim) change(c api.GroupChange) {
	s.t.Helper()
	s.eventually(func() error { return s.group(shard.Home).Change(s.t.Context(), c) })
}

// eventually waits for check to pass, and returns the simulated time that it took.
func (s *sim) eventually(check func() error) time.Duration {
	s.t.Helper()
	for start := time.Now(); ; time.Sleep(time.Millisecond + time.Since(start)/50) {
		if err := check(); err == nil {
			return time.Since(start)
		} else if time.Since(start) > 20*time.Minute {
			s.t.Fatal(err)
		}
	}
}

// balanced returns nil once every group knows that all slots are where the plan wants them.
func (s *sim) balanced() error {
	home := s.group(shard.Home).state()
	for _, listed := range home.Groups {
		g := s.group(listed.Name)
		state := g.state()
		if state.Revision != home.Revision || state.Out != nil || state.In != nil || isLeaving(listed) {
			return fmt.Errorf("group %s is not idle: %+v", g.name, g.ownStatus(state))
		}
		for _, owned := range state.Owners {
			for planned := range home.Plan.Within(owned.Slots) {
				if planned.Group != owned.Group {
					return fmt.Errorf("group %s has %v, want %v: %s", g.name, owned, planned, g.mover.progress().blocked)
				}
			}
		}
	}
	return nil
}

func (s *sim) send(ctx context.Context, addr string, message []byte) ([]byte, error) {
	g, fault := s.group(addr), -1
	if s.lossy.Load() {
		fault = s.intN(30)
	}
	time.Sleep(simDelay + time.Duration(s.copyDelay.Load())*time.Duration(len(message)/maxPayload))
	switch {
	case g == nil || g.down.Load():
		return nil, api.ErrNotSent
	case fault == 0:
		return nil, errors.New("request lost")
	case fault == 1 || fault == 2:
		s.wg.Go(func() {
			time.Sleep(time.Duration(s.intN(500)) * time.Millisecond)
			g.Serve(s.t.Context(), message)
		})
	}
	response := g.Serve(ctx, message)
	s.messages.Add(1)
	s.bytes.Add(int64(len(message) + len(response)))
	if time.Sleep(simDelay); fault == 3 {
		return nil, errors.New("response lost")
	}
	return response, nil
}

// do runs a command in the group that serves its key. ok is false if none does now.
func (s *sim) do(words ...string) (reply string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var cmd entry.Command
	for _, w := range words {
		cmd.Args = append(cmd.Args, []byte(w))
	}
	for _, g := range s.groups {
		if !g.down.Load() && g.state().Access(resp.Slot(cmd.Args[1])) == shard.Served {
			if ok {
				s.t.Errorf("two groups serve key %s", words[1])
			}
			reply, ok = g.apply(entry.Proposal{Commands: []entry.Command{cmd}}), true
		}
	}
	return reply, ok
}

// every calls fn periodically until stop is called.
func (s *sim) every(period time.Duration, fn func()) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	s.wg.Go(func() {
		for ; ctx.Err() == nil; sleep.For(ctx, period) {
			fn()
		}
	})
	return cancel
}

// apply applies one entry. The caller holds sim.mu.
func (g *simGroup) apply(p entry.Proposal) string {
	now, wall := g.Clocks()
	at, w := fsm.Position{Index: g.Machine.Applied().Index + 1, Term: g.term.Load()}, resp.NewWriter(2, nil)
	batch := &entry.Batch{Version: feature.Newest, ID: at.Index, Now: now, WallOffset: wall - now, Proposals: []entry.Proposal{p}}
	g.Machine.Apply(at, batch, []*resp.Writer{w})
	if g.onApply != nil {
		g.onApply(at, batch)
	}
	g.sim.entries.Add(1)
	return strings.TrimSpace(string(w.Bytes()))
}

// applySystem applies a system command. The caller holds sim.mu.
func (g *simGroup) applySystem(cmd api.Command) error {
	g.sim.logged.Add(int64(len(slices.Concat(cmd.Args...))))
	home, op := g.sim.groups[0], shard.Op(cmd.Args[1])
	if (op == shard.Expect || op == shard.Reinstate) && g.state().Common < home.state().Common { // as the server does
		patch := home.Machine.Common().Diff(g.Machine.Common().Manifest())
		g.apply(entry.Proposal{System: true, Commands: []entry.Command{{Args: global.Step{Patch: patch}.Args()}}})
	}
	if why, refused := strings.CutPrefix(g.apply(entry.Proposal{System: true, Commands: []entry.Command{cmd}}), "-ERR "); refused {
		return api.Refusef("%s", why)
	}
	return nil
}

// elect begins a new term. The caller holds sim.mu.
func (g *simGroup) elect() {
	g.term.Add(1)
	g.apply(entry.Proposal{System: true})
	g.elected.Broadcast()
}

func (g *simGroup) setDown(down bool) {
	g.down.Store(down)
	g.sim.mu.Lock()
	defer g.sim.mu.Unlock()
	g.elect()
}

func (g *simGroup) set(name string, n int64) {
	if err := g.Propose(context.Background(), system.SettingsSet(system.Value{Name: name, N: n})); err != nil {
		g.sim.t.Fatal(err)
	}
}

func (g *simGroup) Propose(ctx context.Context, cmd api.Command) error {
	if time.Sleep(simCommit); g.down.Load() {
		return api.ErrNoLeader
	}
	g.sim.mu.Lock()
	defer g.sim.mu.Unlock()
	if err := g.applySystem(cmd); err != nil {
		return err
	}
	term := g.term.Load()
	if g.sim.onStep != nil {
		g.sim.onStep(g, shard.Op(cmd.Args[1]))
	}
	if g.term.Load() != term {
		return api.ErrUnknownOutcome
	}
	return ctx.Err()
}

func (g *simGroup) Serving() (uint64, bool)       { return g.term.Load(), !g.down.Load() }
func (g *simGroup) DiskFull() bool                { return g.diskFull.Load() }
func (g *simGroup) Changed() <-chan struct{}      { return g.elected.C() }
func (g *simGroup) Barrier(context.Context) error { return nil }

func (g *simGroup) Headroom() Headroom {
	if h := g.full.Load(); h != nil {
		return *h
	}
	return Headroom{Limit: g.headroom.Load() - g.Machine.Bytes(), Memory: math.MaxInt64, Evicts: true}
}

func (g *simGroup) Leader() (system.Member, bool, bool) {
	return system.Member{ID: "node1", Raft: g.name}, true, true
}

func (g *simGroup) Members() []api.MemberStatus {
	self, _, _ := g.Leader()
	return []api.MemberStatus{{Member: self, Alive: true}}
}

func (g *simGroup) Clocks() (now, wall int64) {
	wall = time.Now().UnixMilli()
	return wall + g.skew, wall
}
