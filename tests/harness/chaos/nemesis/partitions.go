//go:build linux

package nemesis

import (
	"context"
	"math/rand/v2"

	"github.com/raftkv/raftkv/tests/harness/chaos/fleet"
	"github.com/raftkv/raftkv/tests/harness/chaos/network"
)

func isolateLeader(e *Env, r *rand.Rand) (*Fault, error) {
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	return e.cut([]*fleet.Node{leader}, bothWays([]*fleet.Node{leader}, others))
}

func isolateFollower(e *Env, r *rand.Rand) (*Fault, error) {
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	return e.cut(others[:1], bothWays(others[:1], append(others[1:], leader)))
}

// splitLeaderMinority leaves the leader in the largest minority.
func splitLeaderMinority(e *Env, r *rand.Rand) (*Fault, error) {
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	with := append([]*fleet.Node{leader}, others[:e.minority()-1]...)
	return e.cut(with, bothWays(with, others[e.minority()-1:]))
}

// splitLeaderMajority cuts off the largest minority, without the leader.
func splitLeaderMajority(e *Env, r *rand.Rand) (*Fault, error) {
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	off := others[:e.minority()]
	return e.cut(off, bothWays(off, append(others[e.minority():], leader)))
}

// muteLeader drops everything that the leader sends, and nothing that is sent to it.
func muteLeader(e *Env, r *rand.Rand) (*Fault, error) {
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	return e.cut([]*fleet.Node{leader}, between([]*fleet.Node{leader}, others))
}

// deafenLeader drops everything that is sent to the leader. Its heartbeats still go out.
func deafenLeader(e *Env, r *rand.Rand) (*Fault, error) {
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	return e.cut([]*fleet.Node{leader}, between(others, []*fleet.Node{leader}))
}

func muteFollower(e *Env, r *rand.Rand) (*Fault, error) {
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	return e.cut(others[:1], between(others[:1], append(others[1:], leader)))
}

func deafenFollower(e *Env, r *rand.Rand) (*Fault, error) {
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	return e.cut(others[:1], between(append(others[1:], leader), others[:1]))
}

// refuseLeader rejects all traffic from one follower to the leader, as if the leader had exited.
// The other followers still reach it.
func refuseLeader(e *Env, r *rand.Rand) (*Fault, error) {
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	return e.refuse(others[:1], between(others[:1], []*fleet.Node{leader}))
}

// refuseLeaderAll is refuseLeader for all followers, which then consider a live leader dead.
func refuseLeaderAll(e *Env, r *rand.Rand) (*Fault, error) {
	leader, others, err := e.roles(r)
	if err != nil {
		return nil, err
	}
	return e.refuse([]*fleet.Node{leader}, between(others, []*fleet.Node{leader}))
}

// halves randomly splits the nodes into one middle node and two halves.
func (e *Env) halves(r *rand.Rand) (middle, left, right []*fleet.Node) {
	all := append([]*fleet.Node(nil), e.Fleet.Nodes...)
	r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	at := 1 + (len(all)-1)/2
	return all[:1], all[1:at], all[at:]
}

// bridge partitions two halves from each other, leaving one node connected to both.
func bridge(e *Env, r *rand.Rand) (*Fault, error) {
	middle, left, right := e.halves(r)
	f, err := e.cut(append(left, right...), bothWays(left, right))
	if err == nil {
		f.Note = "over " + middle[0].Name
	}
	return f, err
}

// flap repeatedly disconnects and reconnects a node.
func flap(e *Env, r *rand.Rand) (*Fault, error) {
	all := append([]*fleet.Node(nil), e.Fleet.Nodes...)
	r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return e.flapping(all[:1], bothWays(all[:1], all[1:]), r)
}

func bridgeFlap(e *Env, r *rand.Rand) (*Fault, error) {
	middle, left, right := e.halves(r)
	f, err := e.flapping(append(left, right...), bothWays(left, right), r)
	f.Note = "over " + middle[0].Name
	return f, err
}

// flapping repeatedly cuts and restores paths until the fault is healed.
func (e *Env) flapping(nodes []*fleet.Node, paths []network.Path, r *rand.Rand) (*Fault, error) {
	var failed error
	stop := background(func(ctx context.Context) {
		for ctx.Err() == nil && failed == nil {
			if failed = e.Fleet.Net.Cut(paths); failed != nil {
				return
			}
			pause(ctx, millis(r, 150, 900))
			failed = e.Fleet.Net.Restore(paths)
			pause(ctx, millis(r, 100, 700))
		}
	})
	return &Fault{Nodes: names(nodes), heal: func() error {
		stop()
		return failed
	}}, nil
}
