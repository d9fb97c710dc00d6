//go:build linux

package bench

import (
	"context"
	"slices"
	"strings"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// deployedLoads lists the shapes of the "deployed" part. The rate sizes a turn, in requests per second of
// Scale.Brief.
var deployedLoads = []struct {
	shape shape
	rate  float64
}{
	{manySETs, 60_000},
	{manyGETs, 90_000},
	{pipelinedSETs, 400_000},
	{pipelinedGETs, 900_000},
}

// A target is the node that receives a load.
type target struct {
	name   string
	offset int // from the leader
}

var (
	atLeader   = target{"the leader", 0}
	atFollower = target{"a follower", 1}
)

// addr returns the target's address in a RaftKV cluster, or the address of any other server.
func (t target) addr(ctx context.Context, s peers.Server) (string, error) {
	addr, err := s.Addr(ctx)
	if raft, ok := s.(*peers.Raft); ok && err == nil {
		addr = raft.Addrs()[(slices.Index(raft.Addrs(), addr)+t.offset)%raft.Size()]
	}
	return addr, err
}

// deployment is how clients reach the servers.
type deployment struct {
	name string
	tls  bool
	at   []target
}

var deployments = []deployment{
	{name: "plaintext", at: []target{atLeader, atFollower}},
	{name: "TLS", tls: true, at: []target{atLeader}},
}

// deployed measures the CPU time of the busiest node as containers run it: without io_uring. It uses
// redis-benchmark, which can speak TLS.
func (r *runner) deployed(ctx context.Context) (err error) {
	dir, err := r.dir()
	if err != nil {
		return err
	}
	if r.certs, err = peers.MakeCerts(ctx, r.RaftKV, dir); err != nil {
		return err
	}
	for _, d := range deployments {
		if err := r.deployedAs(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) deployedAs(ctx context.Context, d deployment) error {
	st := &rotation{runner: r}
	defer st.close()
	var all []contender
	for _, column := range append([]string{peers.Redis8}, r.builds()...) {
		s, err := st.add(ctx, column, startOptions{tls: d.tls, flags: []string{"--io-uring", "no", "--follower-mode", "forward"}})
		if err != nil {
			return err
		}
		if s == nil {
			continue
		}
		c := contender{s, column}
		if _, err := st.busiestCost(ctx, c, deployedTurn{pipelinedSETs, atLeader, 3 * r.Scale.Keys}); err != nil { // stores 95% of the keys
			return err
		}
		all = append(all, c)
	}
	for _, l := range deployedLoads {
		requests := max(l.shape.conns*l.shape.pipeline, int(l.rate*r.Scale.Brief.Seconds()))
		for _, at := range d.at {
			what := l.shape.String() + ", " + d.name + ", at " + at.name
			cpu := Comparison{Table: "CPU per request of the busiest node in µs, --io-uring no", What: what, Mean: true}
			st.interleave(ctx, what, all, func(c contender, round int) error {
				cost, err := st.busiestCost(ctx, c, deployedTurn{l.shape, at, requests})
				if err == nil {
					st.res.record(cpu, c.column, round, cost)
				}
				return err
			})
		}
	}
	return ctx.Err()
}

// deployedTurn is the load of one turn.
type deployedTurn struct {
	shape    shape
	at       target
	requests int
}

// busiestCost runs one turn, and returns the highest CPU time per request of any process, in µs.
func (st *rotation) busiestCost(ctx context.Context, c contender, turn deployedTurn) (float64, error) {
	if err := st.activate(ctx, c.Server); err != nil {
		return 0, err
	}
	addr, err := turn.at.addr(ctx, c.Server)
	if err != nil {
		return 0, err
	}
	shape := turn.shape
	b := load.RedisBenchmark{
		Addr: addr, Test: strings.ToLower(shape.command), Conns: st.Scale.conns(shape), Pipeline: shape.pipeline, Over: st.Scale.keyspace(shape),
		TLS: c.TLS(),
	}
	used, err := usedBy(c.PIDs(), func() error {
		if _, err := b.Run(ctx, turn.requests); err != nil {
			return err
		}
		return c.Settled(ctx)
	})
	var busiest float64
	for _, u := range used {
		busiest = max(busiest, microseconds(u.CPU+u.Children))
	}
	return busiest / float64(turn.requests), err
}
