//go:build linux

package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
)

// leaderTimeout bounds a fault's wait for a leader.
const leaderTimeout = 4 * time.Second

var errNoLeader = errors.New("no leader")

// Env is the cluster, or the group of a sharded cluster, that faults are injected into.
type Env struct {
	Fleet    *fleet.Fleet
	Recorder *workload.Recorder
	Places   []workload.Place // by node index

	// These are set only in a sharded cluster.
	Groups      []*fleet.Fleet // including Fleet
	Tag         string         // the hash tag of a slot that stays in Fleet
	Breakpoints string         // the nodes' RAFTKV_FAULT_BREAK

	mu    sync.Mutex
	probe int // guarded by mu; numbers the keys of probeKey
}

// Fault is an active fault.
type Fault struct {
	Kind  string
	Nodes []string // the affected nodes
	Note  string
	// Waits is set if healing the fault requires a working cluster.
	Waits bool
	// Varies is set if the fault keeps changing, so that it may keep causing elections.
	Varies bool
	// Peers names the other ends of the faulty links, unless all of the node's links are faulty.
	Peers []string
	// RoundTrip is the longest round trip between two voters, if the fault moves voters apart.
	RoundTrip time.Duration

	heal   func() error
	effect fmt.Stringer // if set, it describes what the fault has done so far
	from   int64
}

// String returns the fault's name and the affected nodes.
func (f *Fault) String() string {
	text := f.Kind + " " + strings.Join(f.Nodes, ",")
	if f.Note != "" {
		text += " (" + f.Note + ")"
	}
	if f.effect != nil {
		text += " (" + f.effect.String() + ")"
	}
	return text
}

// Inject injects the named fault, using r for its random choices.
func (e *Env) Inject(name string, r *rand.Rand) (*Fault, error) {
	return e.start(name, func() (*Fault, error) { return find(name).inject(e, r) })
}

func (e *Env) start(name string, inject func() (*Fault, error)) (*Fault, error) {
	from := e.Recorder.History.Now()
	f, err := inject()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	f.Kind, f.from = name, from
	return f, nil
}

// Heal ends a fault and records it in the history.
func (e *Env) Heal(f *Fault) error {
	err := f.heal()
	for _, node := range f.Nodes {
		e.Recorder.History.AddFault(check.Fault{Node: node, Kind: f.Kind, Note: f.Note, From: f.from, To: e.Recorder.History.Now()})
	}
	if err != nil {
		return fmt.Errorf("%s: %w", f, err)
	}
	return nil
}

// roles returns the current leader and the other nodes in random order.
func (e *Env) roles(r *rand.Rand) (leader *fleet.Node, others []*fleet.Node, err error) {
	if leader = e.Fleet.AwaitLeader(leaderTimeout); leader == nil {
		return nil, nil, errNoLeader
	}
	for _, n := range e.Fleet.Nodes {
		if n != leader {
			others = append(others, n)
		}
	}
	r.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return leader, others, nil
}

// probeKey returns a new key whose hash tag keeps it in e's group.
func (e *Env) probeKey(prefix string) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.probe++
	return fmt.Sprintf("%s:%s%d", prefix, e.Tag, e.probe)
}

// pick returns a random node.
func (e *Env) pick(r *rand.Rand) *fleet.Node { return e.Fleet.Nodes[r.IntN(len(e.Fleet.Nodes))] }

// minority returns the largest number of nodes that is not a majority.
func (e *Env) minority() int { return (len(e.Fleet.Nodes) - 1) / 2 }

// cut drops paths until the fault is healed.
func (e *Env) cut(nodes []*fleet.Node, paths []network.Path) (*Fault, error) {
	if err := e.Fleet.Net.Cut(paths); err != nil {
		return nil, err
	}
	return &Fault{Nodes: names(nodes), heal: func() error { return e.Fleet.Net.Restore(paths) }}, nil
}

// refuse rejects what is sent on paths until the fault is healed.
func (e *Env) refuse(nodes []*fleet.Node, paths []network.Path) (*Fault, error) {
	if err := e.Fleet.Net.Refuse(paths); err != nil {
		return nil, err
	}
	return &Fault{Nodes: names(nodes), heal: func() error { return e.Fleet.Net.Allow(paths) }}, nil
}

// between returns the paths from every node in from to every node in to.
func between(from, to []*fleet.Node) (paths []network.Path) {
	for _, a := range from {
		for _, b := range to {
			paths = append(paths, network.Path{From: a.Index, To: b.Index})
		}
	}
	return paths
}

// bothWays returns the paths between a and b in both directions.
func bothWays(a, b []*fleet.Node) []network.Path { return append(between(a, b), between(b, a)...) }

func names(nodes []*fleet.Node) (all []string) {
	for _, n := range nodes {
		all = append(all, n.Name)
	}
	slices.Sort(all)
	return all
}

// background runs fn until the returned function is called, which waits for it.
func background(fn func(ctx context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { fn(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

// pause sleeps for d and reports whether ctx is still active.
func pause(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

func millis(r *rand.Rand, low, high int) time.Duration {
	return time.Duration(low+r.IntN(high-low)) * time.Millisecond
}
