//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

const (
	routedGroups = 3
	routedKeys   = 30_000
)

// A routedSystem is RaftKV with several groups, or Redis behind a proxy.
type routedSystem struct {
	system  string
	servers []peers.Server
	// A client reaches the keys with the given numbers at direct, and all keys at routed.
	direct, routed string
	numbers        []int32
}

// router measures what a plain client pays for routing, compared with twemproxy in front of Redis.
func (r *runner) router(ctx context.Context) error {
	return errors.Join(r.routingCPU(ctx, 1), r.routingCPU(ctx, 3), r.routedPipeline(ctx))
}

// routingCPU compares requests that all go to another group with the same requests sent to that group's leader.
func (r *runner) routingCPU(ctx context.Context, nodes int) (err error) {
	ours, theirs := &routedSystem{system: peers.RaftKV}, &routedSystem{system: peers.RedisAlways}
	defer func() { err = errors.Join(err, r.discard(slices.Concat(ours.servers, theirs.servers)...)) }()
	err = r.startRouter(ctx, ours, startOptions{nodes: nodes})
	if err == nil && nodes == 1 {
		err = r.startProxy(ctx, theirs)
	}
	table := fmt.Sprintf("Routing, with groups of %d: CPU per request of all processes", nodes)
	for _, of := range []shape{manySETs, pipelinedSETs, manyGETs, pipelinedGETs} { // the SETs create the keys
		for round := 0; round < r.Rounds && err == nil; round++ {
			for _, s := range []*routedSystem{ours, theirs} {
				if s.routed != "" && err == nil {
					err = r.compareRouted(ctx, s, of, func(direct, routed float64) {
						r.record(Comparison{Table: table, What: of.String() + ", direct, µs", Mean: true}, s.system, round, direct)
						r.record(Comparison{Table: table, What: of.String() + ", routed, µs", Mean: true}, s.system, round, routed)
						r.record(Comparison{Table: table, What: of.String() + ", routed / direct", Goal: 2.5, Absolute: true}, s.system, round, routed/direct)
					})
				}
			}
		}
	}
	return err
}

func (r *runner) compareRouted(ctx context.Context, s *routedSystem, of shape, record func(direct, routed float64)) error {
	var pids []int
	for _, server := range s.servers {
		pids = append(pids, server.PIDs()...)
	}
	var costs [2]float64
	for i, addr := range []string{s.direct, s.routed} {
		closed := of.closed(load.Keyspace{Keys: len(s.numbers), Size: of.size})
		closed.Addr, closed.Numbers = addr, s.numbers
		loop, err := closed.Connect(ctx)
		if err != nil {
			return err
		}
		out, err := loop.Run(ctx, r.Scale.Long/10) // warms up the connections
		var used []peers.Usage
		if err == nil {
			used, err = usedBy(pids, func() (err error) {
				out, err = loop.Run(ctx, r.Scale.Long)
				return err
			})
		}
		if loop.Close(); err != nil {
			return err
		}
		for _, u := range used {
			costs[i] += microseconds(u.CPU+u.Children) / float64(out.Requests)
		}
	}
	record(costs[0], costs[1])
	return nil
}

// routedPipeline shows that a pipeline's groups commit at the same time. The disks are slowed down, because all groups
// share one here. If they took turns, three times the commands over three groups would take three times as long.
func (r *runner) routedPipeline(ctx context.Context) (err error) {
	const perGroup, size, diskRate = 64, 1 << 10, 4 << 20
	if r.Slow == "" {
		r.noteSkipped("a pipeline over groups: no RaftKV that was built with the tag slowdisk")
		return nil
	}
	s := new(routedSystem)
	defer func() { err = errors.Join(err, r.discard(s.servers...)) }()
	if err := r.startRouter(ctx, s, startOptions{nodes: 1, diskRate: diskRate}); err != nil {
		return err
	}
	one := load.Closed{Addr: s.routed, Conns: 1, Pipeline: perGroup, Over: load.Keyspace{Keys: len(s.numbers), Size: size}, Numbers: s.numbers}
	all := load.Closed{Addr: s.routed, Conns: 1, Pipeline: routedGroups * perGroup, Over: load.Keyspace{Keys: routedKeys, Size: size}}
	row := Comparison{Table: "Routing: time of a pipeline", What: "192 SETs over three groups / 64 SETs in one", Goal: 1.5, Absolute: true}
	for round := range r.Rounds {
		var times [2]float64
		for i, closed := range []load.Closed{one, all} {
			out, err := closed.Run(ctx, r.Scale.Long)
			if err != nil {
				return err
			}
			times[i] = load.Milliseconds(out.Latency.Quantile(0.5))
		}
		r.record(row, peers.RaftKV, round, times[1]/times[0])
	}
	return nil
}

// startRouter starts three groups that forward. Clients are routed by the home group's leader, to the keys of g2.
func (r *runner) startRouter(ctx context.Context, s *routedSystem, opts startOptions) error {
	var home *peers.Raft
	for i := range routedGroups {
		name := groupName(i)
		if opts.flags = []string{"--follower-mode", "forward"}; i > 0 {
			opts.flags = append(opts.flags, "--group", name)
		}
		server, err := r.start(ctx, peers.RaftKV, opts)
		if err != nil {
			return err
		}
		if s.servers = append(s.servers, server); i == 0 {
			home = server.(*peers.Raft)
		} else if err := home.AddGroup(ctx, name, server.(*peers.Raft)); err != nil {
			return err
		}
	}
	groups, err := home.Groups(ctx)
	if err != nil {
		return err
	}
	for _, g := range groups {
		if g.Name == "g2" {
			s.numbers = numbersIn(g.Ranges)
		}
	}
	if s.direct, err = s.servers[1].Addr(ctx); err != nil {
		return err
	}
	s.routed, err = home.Addr(ctx)
	return err
}

// numbersIn returns the numbers of the keys in some slots, which are written as in RAFT.GROUP LIST.
func numbersIn(ranges string) (numbers []int32) {
	var in [resp.Slots]bool
	for _, span := range strings.FieldsFunc(ranges, func(c rune) bool { return c == ' ' || c == ',' }) {
		from, to, isRange := strings.Cut(span, "-")
		first, _ := strconv.Atoi(from)
		last := first
		if isRange {
			last, _ = strconv.Atoi(to)
		}
		for slot := first; slot <= last; slot++ {
			in[slot] = true
		}
	}
	for n := range routedKeys {
		if in[resp.Slot(load.AppendKey(nil, n))] {
			numbers = append(numbers, int32(n))
		}
	}
	return numbers
}

// startProxy starts twemproxy in front of one Redis, so that as with RaftKV, routed and direct requests reach the same
// server. It leaves s.routed empty if either is missing.
func (r *runner) startProxy(ctx context.Context, s *routedSystem) error {
	binary, err := peers.Find("nutcracker")
	if err != nil {
		r.noteSkipped("twemproxy: %v", err)
		return nil
	}
	redis, err := r.start(ctx, peers.RedisAlways, startOptions{})
	if redis == nil {
		return err
	}
	s.servers = append(s.servers, redis)
	dir, err := r.dir()
	if err != nil {
		return err
	}
	if s.direct, err = redis.Addr(ctx); err != nil {
		return err
	}
	proxy, err := peers.StartProxy(ctx, peers.Options{Binary: binary, Dir: dir}, []string{s.direct})
	if err != nil {
		return err
	}
	s.servers, s.numbers = append(s.servers, proxy), numbersIn("0-5460")
	s.routed, err = proxy.Addr(ctx)
	return err
}
