//go:build linux

package bench

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

const (
	multiplexedInFlight = 200
	// publishGoal is the throughput of a mix with PUBLISH, relative to the same mix without.
	publishGoal = 0.8
)

// A multiplexedLoad is a row of the "multiplexed" part.
type multiplexedLoad struct {
	name    string
	mix     load.Mix
	without string // for a mix with PUBLISH, the name of the same mix without PUBLISH
}

const (
	mixedName       = "GET and SET mixed"
	alternatingName = "SET and GET alternating"
)

var (
	getsAndSets   = load.Mix{Commands: []load.Command{load.Get, load.Set}, Random: true}
	withPublishes = load.Mix{Commands: append(slices.Repeat(getsAndSets.Commands, 9), load.Publish, load.Publish), Random: true}
)

// multiplexedLoads lists each mix with PUBLISH next to the same mix without, so that they run back to back.
var multiplexedLoads = []multiplexedLoad{
	{name: mixedName, mix: getsAndSets},
	{name: "GET and SET with a tenth of PUBLISHes", mix: withPublishes, without: mixedName},
	{name: alternatingName, mix: alternating(load.Set, load.Get)},
	{name: "SET and PUBLISH alternating", mix: alternating(load.Set, load.Publish), without: alternatingName},
	{name: "RPUSH and BLPOP alternating", mix: alternating(load.RPush, load.BLPop)},
}

func alternating(commands ...load.Command) load.Mix { return load.Mix{Commands: commands} }

// multiplexed measures one connection that a whole application shares.
func (r *runner) multiplexed(ctx context.Context) error {
	for _, roundTrip := range []time.Duration{0, 2 * time.Millisecond} {
		r.multiplexedWith(ctx, roundTrip)
	}
	return ctx.Err()
}

// multiplexedWith measures all loads at one distance between the nodes.
func (r *runner) multiplexedWith(ctx context.Context, roundTrip time.Duration) {
	st := &rotation{runner: r, duration: r.Scale.Multiplexed}
	defer st.close()
	opts := startOptions{roundTrip: roundTrip, flags: []string{"--follower-mode", "forward"}}
	all := st.addContenders(ctx, append(r.builds(), peers.RedisAlways), opts)
	for _, at := range []target{atLeader, atFollower} {
		table := fmt.Sprintf("Requests per second, one connection with %d in flight, %g ms between nodes, at %s",
			multiplexedInFlight, load.Milliseconds(roundTrip), at.name)
		st.interleave(ctx, table, all, func(c contender, round int) error {
			rates, err := st.multiplexedTurn(ctx, c, at, round)
			if err == nil {
				r.recordMultiplexed(table, c.column, round, rates)
			}
			return err
		})
	}
}

// multiplexedTurn returns the requests per second of each load, by name. Unlike rotation.turn it does not
// retry, which could hide a wrong reply or a lost message.
func (st *rotation) multiplexedTurn(ctx context.Context, c contender, at target, round int) (map[string]float64, error) {
	if err := st.activate(ctx, c.Server); err != nil {
		return nil, err
	}
	addr, err := at.addr(ctx, c.Server)
	if err != nil {
		return nil, err
	}
	l := load.Multiplexed{Addr: addr, InFlight: multiplexedInFlight, Mix: getsAndSets, Over: st.Scale.keyspace(loneSET)}
	if _, err := l.Run(ctx, st.duration/4); err != nil {
		return nil, fmt.Errorf("warm-up: %w", err)
	}
	rates := map[string]float64{}
	for _, each := range inTurn(multiplexedLoads, round) {
		l.Mix = each.mix
		out, err := l.Run(ctx, st.duration)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", each.name, err)
		}
		rates[each.name] = out.PerSecond()
	}
	return rates, nil
}

// recordMultiplexed records the rates of one turn with their goals.
func (r *runner) recordMultiplexed(table, system string, round int, rates map[string]float64) {
	for _, l := range multiplexedLoads {
		row := Comparison{Table: table, What: l.name, Higher: true}
		if r.Baseline != "" {
			row.Goal, row.Versus = 1, Baseline
		}
		r.res.record(row, system, round, rates[l.name])
		if l.without != "" {
			row = Comparison{Table: table, What: "the same, relative to " + l.without, Higher: true, Goal: publishGoal, Absolute: true}
			r.res.record(row, system, round, rates[l.name]/rates[l.without])
		}
	}
}
