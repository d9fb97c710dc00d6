//go:build linux

package bench

import (
	"context"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// throughputLoads lists the shapes of the "throughput" part with their goals as ratios to Redis 7.0.
// Large values come last, because they overwrite the small ones.
var throughputLoads = []struct {
	shape
	goal float64
}{
	{loneSET, 0.5},
	{manySETs, 0.8},
	{pipelinedSETs, 0.9},
	{manyGETs, 0.8},
	{pipelinedGETs, 1},
	{largeSETs, 0.75},
}

// throughput measures requests per second.
func (r *runner) throughput(ctx context.Context) error {
	st := &rotation{runner: r, duration: r.Scale.Turn}
	defer st.close()
	all := st.addContenders(ctx, append(r.builds(), peers.RedisAlways, peers.RedisWait, peers.Etcd), startOptions{})
	for _, l := range throughputLoads {
		row := Comparison{Table: "Requests per second, three nodes", What: l.String(), Higher: true, Goal: l.goal}
		over := r.Scale.keyspace(l.shape)
		st.interleave(ctx, row.What, able(all, l.shape), func(c contender, round int) error {
			return st.turn(ctx, c, func() error {
				if _, err := l.run(ctx, c.Server, over, st.duration/10); err != nil { // warms the server up
					return err
				}
				out, err := l.run(ctx, c.Server, over, st.duration)
				if err == nil {
					r.res.record(row, c.column, round, out.PerSecond())
				}
				return err
			})
		})
	}
	return ctx.Err()
}
