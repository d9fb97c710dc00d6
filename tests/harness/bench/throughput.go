//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// systems lists the systems in the throughput comparison.
var systems = []string{peers.RaftKV, peers.RedisAlways, peers.RedisEverysec, peers.Echo, peers.Etcd}

// startAllSystems starts one of each system and stores Scale.Keys keys in it.
func (r *runner) startAllSystems(ctx context.Context) error {
	if _, err := peers.Find("redis-benchmark"); err != nil {
		r.noteSkipped("throughput of %s", err)
		return errors.New("redis-benchmark is not installed")
	}
	for _, name := range systems {
		s, err := r.start(ctx, name, false)
		if err != nil {
			return err
		}
		if s == nil {
			continue
		}
		r.allServers = append(r.allServers, s)
		if err := fill(ctx, s, load.Keyspace{Keys: r.Scale.Keys, Size: defaultValueSize}); err != nil {
			return err
		}
	}
	if err := r.awaitIdle(ctx, r.allServers...); err != nil {
		return err
	}
	return r.idle(ctx)
}

// idle records the servers' CPU usage without load.
func (r *runner) idle(ctx context.Context) error {
	r.res.Conditions.Idle = map[string]float64{}
	for _, s := range r.allServers {
		busy, err := cpuShare(ctx, s.PIDs(), time.Second)
		if err != nil {
			return err
		}
		r.res.Conditions.Idle[s.Name()] = busy
	}
	return nil
}

func (r *runner) closeAllSystems() {
	if err := r.discard(r.allServers...); err != nil {
		r.logf("%v", err)
	}
	r.allServers = nil
}

// fill stores a keyspace in a server, except in the echo server.
func fill(ctx context.Context, s peers.Server, over load.Keyspace) error {
	addr, err := s.Addr(ctx)
	if err != nil {
		return err
	}
	switch s.Name() {
	case peers.Echo:
		return nil
	case peers.Etcd:
		return load.FillEtcd(ctx, addr, over)
	}
	return load.Fill(ctx, addr, over)
}

// throughput measures all shapes of a part.
func throughput(part string) func(*runner, context.Context) error {
	return func(r *runner, ctx context.Context) error {
		for _, shape := range r.Scale.shapesOf(part) {
			results, err := r.compare(ctx, shape)
			if err != nil {
				return err
			}
			r.res.Shapes = append(r.res.Shapes, results...)
		}
		return nil
	}
}

// compare measures a shape in rounds on every system it applies to.
func (r *runner) compare(ctx context.Context, shape Shape) (results []ShapeResult, err error) {
	var able []peers.Server
	for _, s := range r.allServers {
		if !shape.appliesTo(s.Name()) {
			continue
		}
		if err := r.prepare(ctx, s, shape); err != nil {
			return nil, fmt.Errorf("%s, %s: %w", s.Name(), shape.Name, err)
		}
		able = append(able, s)
		results = append(results, ShapeResult{Shape: shape, System: s.Name()})
	}
	for range r.Rounds {
		for _, s := range able {
			round, err := r.measure(ctx, s, shape)
			if err != nil && ctx.Err() == nil {
				r.logf("  once more, %s %s: %v", s.Name(), shape.Name, err) // the leader may have changed
				round, err = r.measure(ctx, s, shape)
			}
			if err != nil {
				return nil, fmt.Errorf("%s, %s: %w", s.Name(), shape.Name, err)
			}
			result := Find(results, shape.Name, s.Name())
			result.Rounds = append(result.Rounds, round)
		}
	}
	r.logf("  %-16s %s", shape.Name, summary(results))
	return results, nil
}

// summary returns a line with the results.
func summary(results []ShapeResult) string {
	var words []string
	for i := range results {
		words = append(words, fmt.Sprintf("%s %.0f/s", results[i].System, results[i].PerSecond()))
	}
	return strings.Join(words, ", ")
}

// prepare makes a first measurement, which also warms the server up.
func (r *runner) prepare(ctx context.Context, s peers.Server, shape Shape) (err error) {
	if byRedisBenchmark(s, shape) {
		return r.calibrate(ctx, s, shape)
	}
	_, err = r.load(ctx, s, shape, r.Scale.Long/5)
	return err
}

// byRedisBenchmark reports whether redis-benchmark makes the load. It cannot mix commands.
func byRedisBenchmark(s peers.Server, shape Shape) bool {
	return s.Name() != peers.Etcd && shape.Command != mix && !shape.waits()
}

func rateKey(s peers.Server, shape Shape) string { return shape.Name + " " + s.Name() }

// calibrate finds the request count for a measurement, because redis-benchmark takes no duration.
// It repeats until a run is long enough to estimate the rate.
func (r *runner) calibrate(ctx context.Context, s peers.Server, shape Shape) error {
	duration := r.Scale.duration(shape).Seconds() / 5
	for requests := r.Scale.conns(shape) * shape.Pipeline * 2; ; {
		if err := r.ready(ctx, s, shape, requests); err != nil {
			return err
		}
		summary, err := r.redisBenchmark(ctx, s, shape, requests)
		if err != nil {
			return err
		}
		took := float64(requests) / summary.PerSecond // 0 if under a millisecond
		if took >= duration {
			r.rates[rateKey(s, shape)] = summary.PerSecond
			return nil
		}
		requests = int(float64(requests) * min(10, 1.3*duration/took))
	}
}

func (r *runner) redisBenchmark(ctx context.Context, s peers.Server, shape Shape, requests int) (*load.Summary, error) {
	addr, err := s.Addr(ctx)
	if err != nil {
		return nil, err
	}
	b := load.RedisBenchmark{
		Addr: addr, Test: strings.ToLower(shape.Command), Conns: r.Scale.conns(shape), Pipeline: shape.Pipeline, Over: shape.keyspace(),
		TLS: encryption(s), As: userOf(s),
	}
	if shape.typed != nil {
		b.Command, b.DB = shape.typed.words(shape.Keys), typesDB
	}
	return b.Run(ctx, requests)
}

// reads returns the share of GETs.
func (s Shape) reads() float64 {
	switch s.Command {
	case "GET":
		return 1
	case mix:
		return mixReads
	}
	return 0
}

func (s Shape) keyspace() load.Keyspace { return load.Keyspace{Keys: s.Keys, Size: s.Size} }

// measure runs one round and records the server's resource usage.
func (r *runner) measure(ctx context.Context, s peers.Server, shape Shape) (round Round, err error) {
	requests := max(r.Scale.conns(shape)*shape.Pipeline, int(r.rates[rateKey(s, shape)]*r.Scale.duration(shape).Seconds()))
	if err := r.ready(ctx, s, shape, requests); err != nil {
		return round, err
	}
	before, err := peers.UsageOf(s.PIDs())
	if err != nil {
		return round, err
	}
	if byRedisBenchmark(s, shape) {
		summary, err := r.redisBenchmark(ctx, s, shape, requests)
		if err != nil {
			return round, err
		}
		if math.IsInf(summary.PerSecond, 1) {
			return round, fmt.Errorf("%d requests are too few to measure", requests)
		}
		round = Round{PerSecond: summary.PerSecond, P50: summary.P50, P99: summary.P99}
	} else {
		out, err := r.load(ctx, s, shape, r.Scale.Long)
		if err != nil {
			return round, err
		}
		requests = out.Requests
		round = roundOf(out)
	}
	after, err := peers.UsageOf(s.PIDs())
	used := after.Since(before)
	round.CPU = used.CPU.Seconds() / float64(requests) * 100_000
	round.Written = float64(used.Written) / float64(requests)
	r.rates[rateKey(s, shape)] = round.PerSecond
	return round, err
}

// roundOf converts the outcome of a built-in load generator to a Round.
func roundOf(out *load.Outcome) Round {
	return Round{PerSecond: out.PerSecond(), P50: load.Milliseconds(out.Latency.Quantile(0.5)), P99: load.Milliseconds(out.Latency.Quantile(0.99))}
}

// load runs a built-in load generator for the given duration.
func (r *runner) load(ctx context.Context, s peers.Server, shape Shape, duration time.Duration) (*load.Outcome, error) {
	addr, err := s.Addr(ctx)
	if err != nil {
		return nil, err
	}
	switch {
	case shape.Command == handover:
		return load.Handover{Addr: addr, Pairs: shape.Conns}.Run(ctx, duration)
	case shape.Command == publish:
		return load.Publish{Addr: addr, Subscribers: shape.Conns, Burst: shape.Pipeline}.Run(ctx, duration)
	case s.Name() == peers.Etcd:
		return load.Etcd{Endpoint: addr, Callers: shape.Conns, Reads: shape.Command == "GET", Over: shape.keyspace()}.Run(ctx, duration)
	}
	closed := load.Closed{Addr: addr, Conns: shape.Conns, Pipeline: shape.Pipeline, Reads: shape.reads(), Over: shape.keyspace()}
	if s.Name() == peers.RedisWait {
		closed.Replicas = peers.Replicas
	}
	return closed.Run(ctx, duration)
}
