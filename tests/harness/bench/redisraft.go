//go:build linux

package bench

import (
	"context"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// redisRaftLoads lists the shapes of the "redisraft" part. Large values come last, because they overwrite the small ones.
var redisRaftLoads = []struct {
	shape
	rateGoal float64 // as a ratio to RedisRaft
	cpuGoal  float64 // for the leader, as a ratio to the Baseline; 0 for none
}{
	{loneSET, 1.15, 0},
	{loneGET, 1.3, 0},
	{manySETs, 1.8, 0.75},
	{manyGETs, 1.5, 0.75},
	{pipelinedSETs, 7, 0.85},
	{pipelinedGETs, 6, 0.85},
	{largeSETs, 1.5, 0},
}

// redisRaft measures throughput, tail latency and CPU time in the same turns.
func (r *runner) redisRaft(ctx context.Context) error {
	if r.RaftModule == "" {
		r.noteSkipped("%s: RAFT_MODULE does not name its library", peers.RedisRaft)
		return nil
	}
	st := &rotation{runner: r, duration: r.Scale.Turn}
	defer st.close()
	all := st.addContenders(ctx, append(r.builds(), peers.RedisRaft), startOptions{module: r.RaftModule})
	for _, l := range redisRaftLoads {
		rate := Comparison{Table: "RedisRaft: requests per second", What: l.String(), Higher: true, Goal: l.rateGoal, Versus: peers.RedisRaft}
		tail := Comparison{Table: "RedisRaft: p99 in ms", What: l.String(), Versus: peers.RedisRaft}
		leader := Comparison{Table: "RedisRaft: CPU per request in µs, leader", What: l.String(), Mean: true, Goal: l.cpuGoal, Versus: Baseline}
		follower := Comparison{Table: "RedisRaft: CPU per request in µs, follower", What: l.String(), Mean: true}
		if l.pipeline == 1 {
			tail.Goal = 1
		}
		st.interleave(ctx, l.String(), all, func(c contender, round int) error {
			return st.turn(ctx, c, func() error {
				out, costs, err := chargeLoad(ctx, c.Server, l.closed(r.Scale.keyspace(l.shape)), st.duration)
				if err != nil {
					return err
				}
				r.res.record(rate, c.column, round, out.PerSecond())
				r.res.record(tail, c.column, round, load.Milliseconds(out.Latency.Quantile(0.99)))
				r.res.record(leader, c.column, round, costs[0])
				r.res.record(follower, c.column, round, total(costs[1:])/float64(len(costs)-1))
				return nil
			})
		})
	}
	return ctx.Err()
}
