//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// FollowerResult compares a shape's throughput at the leader and at other nodes, in interleaved
// rounds.
type FollowerResult struct {
	Shape  Shape   `json:"shape"`
	Where  string  `json:"where"`
	Leader []Round `json:"leader"`
	There  []Round `json:"there"`
}

// Ratio returns the throughput at the other nodes relative to the leader.
func (e *FollowerResult) Ratio() (ratio float64, ok bool) { return ratioOf(e.There, e.Leader) }

// target is the nodes that receive a load, and the command that each connection sends first.
type target struct {
	name  string
	nodes []int // 0 is the leader
	first []string
}

var (
	atLeader   = target{name: "the leader", nodes: []int{0}}
	atFollower = target{name: "a follower", nodes: []int{1}}
	spread     = []target{
		{name: "all three", nodes: []int{0, 1, 2}},
		{name: "all three, bounded by 100 ms", nodes: []int{0, 1, 2}, first: []string{"RAFT.LEVEL", "BOUNDED", "100"}},
		{name: "all three, local", nodes: []int{0, 1, 2}, first: []string{"RAFT.LEVEL", "LOCAL"}},
	}
)

// followers compares a forwarding follower with the leader, and reads spread over all nodes with
// reads on the leader. It uses a single cluster.
func (r *runner) followers(ctx context.Context) (err error) {
	dir, err := r.dir()
	if err != nil {
		return err
	}
	c, err := peers.StartRaftKV(ctx, peers.Options{Binary: r.RaftKV, Dir: dir, Flags: append([]string{"--follower-mode", "forward"}, r.Flags...)})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.discard(c)) }()
	if err := fill(ctx, c, load.Keyspace{Keys: r.Scale.Keys, Size: defaultValueSize}); err != nil {
		return err
	}
	for _, shape := range r.Scale.shapes() {
		if shape.Part != "set" && shape.Part != "get" || shape.Conns > 50 || shape.Pipeline > 16 {
			continue
		}
		places := []target{atFollower}
		if shape.Part == "get" && shape.Conns > 1 && shape.Pipeline == 1 {
			places = append(places, spread...)
		}
		for _, p := range places {
			if err := r.compareWithLeader(ctx, c, shape, p); err != nil {
				return err
			}
		}
	}
	return nil
}

// compareWithLeader measures a shape alternately at the leader and at a target.
func (r *runner) compareWithLeader(ctx context.Context, c *peers.Raft, shape Shape, there target) error {
	e := FollowerResult{Shape: shape, Where: there.name}
	for range r.Rounds {
		one, err := r.measureAt(ctx, c, shape, atLeader)
		if err != nil {
			return err
		}
		other, err := r.measureAt(ctx, c, shape, there)
		if err != nil {
			return err
		}
		e.Leader, e.There = append(e.Leader, one), append(e.There, other)
	}
	ratio, _ := e.Ratio()
	r.logf("  %s at %s: %.2f of the throughput at the leader", shape.Name, there.name, ratio)
	r.res.Elsewhere = append(r.res.Elsewhere, e)
	return nil
}

// measureAt measures one round. It reports the CPU of the busiest node, which would be the
// bottleneck with one machine per node.
func (r *runner) measureAt(ctx context.Context, c *peers.Raft, shape Shape, p target) (round Round, err error) {
	leader, err := c.Leader(ctx)
	if err != nil {
		return round, err
	}
	var addrs []string
	for _, node := range p.nodes {
		addrs = append(addrs, c.Addrs()[(leader+node)%c.Size()])
	}
	before, err := cpuOfEach(c)
	if err != nil {
		return round, err
	}
	out, err := load.Closed{
		Addr: addrs[0], Others: addrs[1:], First: p.first,
		Conns: shape.Conns, Pipeline: shape.Pipeline, Reads: shape.reads(), Over: shape.keyspace(),
	}.Run(ctx, r.Scale.Long)
	if err != nil {
		return round, err
	}
	used, err := cpuOfEach(c)
	if err != nil || len(used) != len(before) {
		return round, errors.Join(errors.New("a node has exited"), err)
	}
	for i := range used {
		used[i] -= before[i]
	}
	return Round{
		PerSecond: out.PerSecond(), CPU: slices.Max(used).Seconds() / float64(out.Requests) * 100_000,
		P50: load.Milliseconds(out.Latency.Quantile(0.5)), P99: load.Milliseconds(out.Latency.Quantile(0.99)),
	}, nil
}

func cpuOfEach(s peers.Server) (all []time.Duration, err error) {
	for _, pid := range s.PIDs() {
		u, err := peers.UsageOf([]int{pid})
		if err != nil {
			return nil, err
		}
		all = append(all, u.CPU)
	}
	return all, nil
}

// followerGoal bounds the overhead of connecting to a follower.
func followerGoal(shape string, limit float64) Goal {
	return Goal{
		What: fmt.Sprintf("%s, ratio to the leader, at %s", shape, atFollower.name), Limit: limit, AtLeast: true,
		measure: func(res *Results) (float64, bool) {
			for i := range res.Elsewhere {
				if e := &res.Elsewhere[i]; e.Shape.Name == shape && e.Where == atFollower.name {
					return e.Ratio()
				}
			}
			return 0, false
		},
	}
}
