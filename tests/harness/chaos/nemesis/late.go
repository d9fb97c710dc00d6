//go:build linux

package nemesis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/check"
	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
)

// This file has the faults that provoke late writes. Each fault delays writes on their way to the leader until their
// clients have got UNKNOWN and have written again. The faults run their own clients, because the workloads' clients
// time out before some of these answers arrive, and move on to other keys.

const (
	// lateWriters is the number of clients. Every fourth uses HTTP.
	lateWriters = 8
	// maxDelay is the time after which a fault is healed even if its clients still wait. It exceeds the 10 s without
	// progress after which a follower answers UNKNOWN.
	maxDelay = 15 * time.Second
	// forwarderPause also exceeds those 10 s, so the follower's timeout expires as soon as it resumes.
	forwarderPause = 11 * time.Second
	// sweepTime is enough for a follower to notice that its log has stopped.
	sweepTime    = 500 * time.Millisecond
	rewritePause = 20 * time.Millisecond
)

// A delay is one attempt to provoke late writes.
type delay struct {
	ports   []*fleet.Node // the nodes to which the clients connect
	retryAt *fleet.Node   // the node to which they connect after an error; nil for the same one
	inject  func() (*Fault, error)
}

// pauseRelay pauses a node that runs the routed commands of other groups. Each router chooses that node by itself, so the
// fault tries one node after the other until a client gets UNKNOWN.
func pauseRelay(e *Env, r *rand.Rand) (*Fault, error) {
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	var delays []delay
	for _, n := range append(others, leader) {
		delays = append(delays, delay{ports: e.routers(r), inject: e.pausing(n)})
	}
	return e.delaying(delays...), nil
}

// pauseForwarder pauses a follower while it forwards writes. The follower's incoming traffic is held back too.
// Otherwise it would usually catch up as soon as it resumed, and never answer UNKNOWN.
func pauseForwarder(e *Env, r *rand.Rand) (*Fault, error) {
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	n, follower := others[0], others[:1]
	return e.delaying(delay{ports: follower, retryAt: leader, inject: func() (*Fault, error) {
		release, err := e.Fleet.Net.Impair(between(e.peers(n), follower), network.Impairment{Hold: true})
		if err != nil {
			return nil, err
		}
		time.Sleep(sweepTime)
		n.Pause()
		time.Sleep(forwarderPause) // this pause is the fault
		n.Resume()
		return &Fault{Nodes: names(follower), heal: release}, nil
	}}), nil
}

// holdFollower holds what a follower sends to its group, and delivers it late.
func holdFollower(e *Env, r *rand.Rand) (*Fault, error) {
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	return e.delaying(delay{ports: others[:1], retryAt: leader, inject: e.holding(others[0], r)}), nil
}

// holdRouter holds what a node of another group sends to this group, and delivers it late.
func holdRouter(e *Env, r *rand.Rand) (*Fault, error) {
	leader, _, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	router := e.routers(r)[:1]
	return e.delaying(delay{ports: router, retryAt: leader, inject: e.holding(router[0], r)}), nil
}

// routers returns the nodes of the other groups in random order.
func (e *Env) routers(r *rand.Rand) (nodes []*fleet.Node) {
	for _, g := range e.Groups {
		if g != e.Fleet {
			nodes = append(nodes, g.Nodes...)
		}
	}
	r.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes
}

func (e *Env) pausing(n *fleet.Node) func() (*Fault, error) {
	return func() (*Fault, error) { return e.paused([]*fleet.Node{n}), nil }
}

// holding returns a function that holds back the packets from n to the group. Half of the time, it also holds back
// those from the group to n.
func (e *Env) holding(n *fleet.Node, r *rand.Rand) func() (*Fault, error) {
	paths := between([]*fleet.Node{n}, e.peers(n))
	if r.IntN(2) == 0 {
		paths = bothWays([]*fleet.Node{n}, e.peers(n))
	}
	return func() (*Fault, error) {
		heal, err := e.Fleet.Net.Impair(paths, network.Impairment{Hold: true})
		return &Fault{Nodes: []string{n.Name}, heal: heal}, err
	}
}

// delaying returns a fault that runs the delays one after the other until a client gets UNKNOWN. Healing the fault
// waits until they have finished.
func (e *Env) delaying(delays ...delay) *Fault {
	var (
		running  sync.WaitGroup
		nodes    []string
		answered int64
		err      error
	)
	running.Go(func() {
		for i := 0; i < len(delays) && answered == 0 && err == nil; i++ {
			var hit []string
			hit, answered, err = e.delayWrites(delays[i])
			nodes = slices.Concat(nodes, hit)
		}
	})
	f := &Fault{}
	f.heal = func() error {
		running.Wait()
		f.Nodes, f.Note = nodes, fmt.Sprint(answered, " answered UNKNOWN")
		return err
	}
	return f
}

// delayWrites injects a fault while clients write. It heals the fault once each client has got an acknowledgment for a
// write sent after the injection, or after maxDelay. It returns the affected nodes and the number of UNKNOWN answers.
func (e *Env) delayWrites(d delay) (nodes []string, answered int64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*maxDelay+settleTimeout)
	defer cancel()
	var writing sync.WaitGroup
	w := &lateWrites{Env: e}
	w.connected.Add(lateWriters)
	for i := range lateWriters {
		port := d.ports[i%len(d.ports)]
		writing.Go(func() { w.run(ctx, port, cmp.Or(d.retryAt, port), i%4 == 3) })
	}
	w.connected.Wait()
	time.Sleep(queueTime) // let writes get in flight
	f, err := d.inject()
	w.injected.Store(true)
	if err != nil {
		writing.Wait()
		return nil, 0, err
	}
	heal := sync.OnceValue(f.heal)
	late := time.AfterFunc(maxDelay, func() { _ = heal() }) // the call below returns the error
	defer late.Stop()
	writing.Wait()
	return f.Nodes, w.answered.Load(), errors.Join(heal(), ctx.Err())
}

// lateWrites is the state that the clients of one delay share.
type lateWrites struct {
	*Env
	connected sync.WaitGroup // done when each client has sent its first write
	injected  atomic.Bool
	answered  atomic.Int64
}

// run appends to a new key until a write that began after the injection is acknowledged. The value records the order of
// the appends, so the final read reveals an append that took effect late.
func (w *lateWrites) run(ctx context.Context, port, retryAt *fleet.Node, overHTTP bool) {
	op := check.Op{Workload: check.Appends, Kind: check.Append, Key: w.probeKey("late")}
	s := workload.NewWaitingSession(w.Recorder, w.Places[port.Index], overHTTP)
	defer func() { s.Close() }()
	op.Arg = s.Token()
	s.Do(ctx, op)
	w.connected.Done()
	for w.connected.Wait(); ctx.Err() == nil; {
		last := w.injected.Load()
		op.Arg = s.Token()
		switch result := s.Do(ctx, op); {
		case result.Outcome == check.OK && last:
			return
		case result.Outcome == check.OK:
			continue
		case result.AnsweredUnknown():
			w.answered.Add(1)
		}
		s.Close() // a router closes the connection after UNKNOWN
		s = workload.NewWaitingSession(w.Recorder, w.Places[retryAt.Index], overHTTP)
		pause(ctx, rewritePause)
	}
}
