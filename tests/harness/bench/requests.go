//go:build linux

package bench

import (
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// requestLoad is a load of the "requests" part.
type requestLoad struct {
	shape
	goal float64 // for the leader's CPU time, as a ratio to Redis 7.0
}

var requestLoads = []requestLoad{
	{manyGETs, 1.15},
	{pipelinedGETs, 0.9},
	{manySETs, 1.15},
	{pipelinedSETs, 0.9},
	{shape{"HSET", 50, 1, defaultValueSize}, 1.15},
	{shape{"HSET", 50, 16, defaultValueSize}, 0.9},
	{shape{"LPUSH", 50, 1, defaultValueSize}, 1.15},
	{shape{"LPUSH", 50, 16, defaultValueSize}, 0.9},
}

// requests measures the CPU time of the main commands.
func (r *runner) requests(ctx context.Context) error {
	st := &rotation{runner: r, duration: r.Scale.Brief}
	defer st.close()
	all := st.addContenders(ctx, append(r.builds(), peers.RedisAlways, peers.Redis8, peers.Echo), startOptions{})
	for _, l := range requestLoads {
		leader := Comparison{Table: "CPU per request in µs, leader", What: l.String(), Mean: true, Goal: l.goal}
		follower := Comparison{Table: "CPU per request in µs, follower", What: l.String(), Mean: true}
		st.interleave(ctx, l.String(), able(all, l.shape), func(c contender, round int) error {
			return st.turn(ctx, c, func() error {
				closed, err := st.prepare(ctx, c.Server, l.shape, round)
				if err != nil {
					return err
				}
				_, costs, err := chargeLoad(ctx, c.Server, closed, st.duration)
				if err != nil {
					return err
				}
				r.res.record(leader, c.column, round, costs[0])
				if followers := costs[1:]; len(followers) > 0 {
					r.res.record(follower, c.column, round, total(followers)/float64(len(followers)))
				}
				return nil
			})
		})
	}
	return ctx.Err()
}

// prepare stores a shape's data and returns its load. As in redis-benchmark, the commands of
// collections use one key.
func (st *rotation) prepare(ctx context.Context, s peers.Server, of shape, round int) (closed load.Closed, err error) {
	closed, value := of.closed(st.Scale.keyspace(of)), strings.Repeat("v", of.size)
	switch of.command {
	case "HSET":
		closed.Command = []string{"HSET", "hash", "f:__rand_int__", value}
		if round == 0 {
			err = feed(ctx, s, repeated(closed.Over.Keys, func(i int) []string { return []string{"HSET", "hash", digits("f:", i), value} }))
		}
	case "LPUSH": // the only load whose data keeps growing
		closed.Command = []string{"LPUSH", "list", value}
		err = feed(ctx, s, slices.Values([][]string{{"DEL", "list"}}))
	}
	return closed, err
}

// feed sends commands to a server, and waits for the persistence work that they cause.
func feed(ctx context.Context, s peers.Server, commands iter.Seq[[]string]) error {
	addr, err := s.Addr(ctx)
	if err != nil {
		return err
	}
	if err := load.Feed(ctx, addr, 0, commands); err != nil {
		return err
	}
	return s.Settled(ctx)
}

// chargeLoad runs a load, and returns its outcome and each process's CPU time per request in µs, leader first.
// That includes the snapshot or rewrite that the load leaves running.
func chargeLoad(ctx context.Context, s peers.Server, closed load.Closed, duration time.Duration) (out *load.Outcome, costs []float64, err error) {
	pids, loop, err := warmUp(ctx, s, closed, duration)
	if err != nil {
		return nil, nil, err
	}
	defer loop.Close()
	used, err := usedBy(pids, func() (err error) {
		if out, err = loop.Run(ctx, duration); err != nil {
			return err
		}
		return s.Settled(ctx)
	})
	for _, u := range used {
		costs = append(costs, microseconds(u.CPU+u.Children)/float64(out.Requests))
	}
	return out, costs, err
}

// warmUp connects a load that will run for duration, and runs it briefly. pids starts with the leader.
func warmUp(ctx context.Context, s peers.Server, closed load.Closed, duration time.Duration) (pids []int, loop *load.Loop, err error) {
	if pids, err = leaderFirst(ctx, s); err != nil {
		return nil, nil, err
	}
	if closed.Addr, err = s.Addr(ctx); err != nil {
		return nil, nil, err
	}
	if loop, err = closed.Connect(ctx); err != nil {
		return nil, nil, err
	}
	if _, err = loop.Run(ctx, duration/10); err != nil {
		loop.Close()
		return nil, nil, err
	}
	return pids, loop, nil
}
