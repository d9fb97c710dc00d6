//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// roundTrips lists the distances between the nodes. The first is the reference for throughput, and the
// last has goals.
var roundTrips = []time.Duration{0, time.Millisecond, 4 * time.Millisecond, 20 * time.Millisecond}

const (
	pausingClients  = 30
	streamValueSize = 4 << 10
	// streamRate sizes the load of one connection, in bytes per second of Scale.Long.
	streamRate = 32 << 20
)

// distantCluster is a cluster of one build whose nodes reach each other through relays.
type distantCluster struct {
	*peers.Raft
	build     string
	roundTrip time.Duration
}

// distance measures writes with a delay between the nodes. Clients are next to their node.
func (r *runner) distance(ctx context.Context) (err error) {
	var clusters []distantCluster
	for _, build := range r.builds() {
		for _, roundTrip := range roundTrips {
			c, startErr := r.startDistant(ctx, build, roundTrip)
			if startErr != nil {
				return startErr
			}
			defer func() { err = errors.Join(err, r.discard(c)) }()
			clusters = append(clusters, distantCluster{c, build, roundTrip})
		}
	}
	for round := range r.turns { // first, because an idle node writes a snapshot seconds after a large load
		for _, c := range clusters {
			if err := r.measureLatencies(ctx, c, round); err != nil {
				return err
			}
		}
	}
	for round := range r.turns {
		near := map[string]float64{} // by build
		for _, c := range clusters {
			rate, err := r.measureStream(ctx, c)
			if err != nil {
				return err
			}
			r.res.record(c.row("one connection of 4 KB SETs, MB/s", true, 0), c.build, round, rate/1e6)
			if c.roundTrip == 0 {
				near[c.build] = rate
			} else {
				r.res.record(c.row("the same, relative to no delay", true, 0.8), c.build, round, rate/near[c.build])
			}
		}
	}
	return nil
}

func (r *runner) startDistant(ctx context.Context, build string, roundTrip time.Duration) (*peers.Raft, error) {
	dir, err := r.dir()
	if err != nil {
		return nil, err
	}
	opts := peers.Options{Binary: r.RaftKV, Dir: dir, Relayed: true, RoundTrip: roundTrip}
	if opts.Flags = append([]string{"--follower-mode", "forward"}, r.Flags...); build == Baseline {
		opts.Binary = r.Baseline
	}
	return peers.StartRaftKV(ctx, opts)
}

// row returns a row of the cluster's table. The goal applies only to the longest distance.
func (c distantCluster) row(what string, higher bool, goal float64) Comparison {
	if c.roundTrip != roundTrips[len(roundTrips)-1] {
		goal = 0
	}
	table := fmt.Sprintf("A round trip of %g ms between nodes", load.Milliseconds(c.roundTrip))
	return Comparison{Table: table, What: what, Higher: higher, Goal: goal, Absolute: true}
}

// measureLatencies records the latency of SETs at the leader and at a forwarding follower.
func (r *runner) measureLatencies(ctx context.Context, c distantCluster, round int) error {
	leader, err := c.Leader(ctx)
	if err != nil || c.roundTrip == 0 {
		return err
	}
	for _, at := range []struct {
		target
		p50, p99 float64 // the goals
	}{{atLeader, 1.25, 1.5}, {atFollower, 2.3, 2.6}} {
		l := load.Pausing{Addr: c.Addrs()[(leader+at.offset)%c.Size()], Conns: pausingClients, MaxPause: max(4*c.roundTrip, 20*time.Millisecond)}
		if _, err := l.Run(ctx, r.Scale.Long/2); err != nil { // the leader adapts to the load
			return err
		}
		took, err := l.Run(ctx, r.Scale.Long)
		if err != nil {
			return err
		}
		for _, q := range []struct{ percentile, goal float64 }{{50, at.p50}, {99, at.p99}} {
			what := fmt.Sprintf("SET at %s, %d clients that pause: p%g in round trips", at.name, pausingClients, q.percentile)
			r.res.record(c.row(what, false, q.goal), c.build, round, float64(took.Quantile(q.percentile/100))/float64(c.roundTrip))
		}
	}
	return nil
}

// measureStream returns the bytes per second of one connection that does not wait for replies. It waits
// for the snapshots that this causes, which would disturb the next measurement.
func (r *runner) measureStream(ctx context.Context, c distantCluster) (float64, error) {
	addr, err := c.Addr(ctx)
	if err != nil {
		return 0, err
	}
	over := load.Keyspace{Keys: int(r.Scale.Long.Seconds()*streamRate) / streamValueSize, Size: streamValueSize}
	start := time.Now()
	if err := load.Stream(ctx, addr, over); err != nil {
		return 0, err
	}
	rate := float64(over.Keys*over.Size) / time.Since(start).Seconds()
	return rate, c.Settled(ctx)
}
