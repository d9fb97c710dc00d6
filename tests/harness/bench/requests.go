//go:build linux

package bench

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// requestLoad is a load of the "requests" part, with its goals as ratios to Redis 7.0.
type requestLoad struct {
	shape   string
	command string // replaces the shape's SET; written like a typedLoad's
	fill    *dataset
	cpu     float64 // the goal for the leader's CPU time
	three   float64 // the goal for the throughput of three nodes
}

// requestLoads lists the loads in order. Like redis-benchmark's, those of collections use one key.
// Large values come last, because they overwrite the small ones.
var requestLoads = []requestLoad{
	{shape: "GET c=50 P=1", cpu: 1.15},
	{shape: "GET c=50 P=16", cpu: 0.9},
	{shape: loneSET, three: 0.5},
	{shape: manySETs, cpu: 1.15, three: 0.8},
	{shape: pipelinedSETs, cpu: 0.9, three: 0.9},
	{shape: pipelinedSETs, cpu: 0.9, command: "INCR counter:%r"},
	{shape: pipelinedSETs, cpu: 0.9, command: "HSET big f:%r %v", fill: bigHash},
	{shape: pipelinedSETs, cpu: 0.9, command: "ZADD big %r m:%r", fill: bigZSet},
	{shape: pipelinedSETs, cpu: 0.9, command: "LPUSH list %v"},
	{shape: "SET 4 KB c=50 P=1", cpu: 1.25},
	{shape: "SET 1 MB c=4 P=1", cpu: 1.25},
}

// The goals that do not depend on the load.
const (
	singleNodeGoal   = 1.0
	leaderSwitches   = 6
	followerSwitches = 4
)

// contender is a server of the "requests" part.
type contender struct {
	peers.Server
	column string // its name in the results
	setup
}

// label identifies the contender in messages.
func (c contender) label() string {
	label := c.column
	if c.single {
		label += ", one node"
	}
	if c.noURing {
		label += ", --io-uring no"
	}
	return label
}

// setup is a configuration of RaftKV. Each has rows of its own, which share the peers' results.
type setup struct{ single, noURing bool }

// setups is ordered so that the default runs next to Redis 7.0.
var setups = []setup{{}, {noURing: true}, {single: true}, {single: true, noURing: true}}

// measures reports whether a setup gets rows for a shape. io_uring matters only for small writes.
func (s setup) measures(shape Shape) bool {
	return !(s.noURing && (shape.Command == "GET" || shape.Size > defaultValueSize)) && !(s.single && shape.Conns == 1)
}

// turnCost is the result of one load on one server.
type turnCost struct {
	perSecond float64
	costs     []Cost // leader first
}

// requests measures the CPU time and the throughput of the main commands.
func (r *runner) requests(ctx context.Context) error {
	st := &rotation{runner: r, duration: r.Scale.Brief}
	defer st.close()
	all := st.addContenders(ctx)
	for _, l := range requestLoads {
		if l.shape == "SET 4 KB c=50 P=1" { // before large values inflate every snapshot
			st.sortedSetGrowth(ctx, all)
		}
		st.requestRows(ctx, all, l)
	}
	return ctx.Err()
}

// interleave gives each contender a turn in each round, then logs and saves the new rows. A
// contender whose turn fails is left out of the remaining rounds.
func (st *rotation) interleave(ctx context.Context, what string, all []contender, turn func(c contender, round int) error) {
	first, failed := len(st.res.Comparisons), map[contender]bool{}
	for round := range st.turns {
		for _, c := range inTurn(all, round) {
			if failed[c] || ctx.Err() != nil {
				continue
			}
			if err := turn(c, round); err != nil {
				failed[c] = true
				st.abandon()
				st.noteFailed(ctx, fmt.Sprintf("%s, %s, round %d", c.label(), what, round+1), err)
			}
		}
	}
	for _, c := range st.res.Comparisons[first:] {
		st.logf("  %s", c.progress())
	}
	st.save()
}

// addContenders starts the servers, and returns those that came up.
func (st *rotation) addContenders(ctx context.Context) (all []contender) {
	var wanted []contender
	for _, peer := range slices.Concat(newerPeers, []string{peers.RedisAlways}) {
		wanted = append(wanted, contender{column: peer})
	}
	for _, s := range setups {
		for _, build := range st.builds() {
			wanted = append(wanted, contender{column: build, setup: s})
		}
	}
	for _, c := range wanted {
		var opts startOptions
		if c.single {
			opts.nodes = 1
		}
		if c.noURing {
			opts.flags = []string{"--io-uring", "no"}
		}
		var err error
		if c.Server, err = st.add(ctx, c.column, opts, st.Scale.Keys); ctx.Err() != nil {
			return nil
		} else if err != nil {
			st.abandon()
			st.noteFailed(ctx, c.label(), err)
		} else if c.Server != nil {
			all = append(all, c)
		}
	}
	return all
}

// requestRows measures one load on all contenders.
func (st *rotation) requestRows(ctx context.Context, all []contender, l requestLoad) {
	shape, duration := st.Scale.shape(l.shape), st.duration
	closed := load.Closed{Conns: shape.Conns, Pipeline: shape.Pipeline, Reads: shape.reads(), Over: shape.keyspace()}
	if l.command != "" {
		closed.Command = (&typedLoad{command: l.command}).words(0)
		shape.Command = closed.Command[0]
	}
	if shape.Size > defaultValueSize {
		duration *= 2 // few requests, and snapshots matter more
	}
	able := slices.DeleteFunc(slices.Clone(all), func(c contender) bool { return !c.measures(shape) })
	st.interleave(ctx, shape.Description(), able, func(c contender, round int) error {
		var before []iter.Seq[[]string]
		if round == 0 && l.fill != nil {
			before = append(before, command("DEL", "big"), l.fill.commands(1, shape.Keys))
		}
		got, err := st.costOf(ctx, c, closed, turnPlan{duration, before})
		if err != nil {
			return err
		}
		for _, s := range setups {
			if s.measures(shape) && (s == c.setup || c.Name() != peers.RaftKV) {
				for _, row := range l.rows(shape, s, got) {
					st.res.record(row.Comparison, c.column, round, row.value)
				}
			}
		}
		return nil
	})
}

// measured is a row with one system's value in one round.
type measured struct {
	Comparison
	value float64
}

// rows returns the rows of a setup for one result. Redis's only process stands for both a leader
// and a follower.
func (l requestLoad) rows(shape Shape, s setup, got turnCost) []measured {
	what, leader, followers := shape.Description(), got.costs[0], got.costs[min(1, len(got.costs)-1):]
	if s.noURing {
		what += ", --io-uring no"
	}
	if s.single {
		return []measured{{Comparison{Table: "Requests per second, one node", What: what, Higher: true, Goal: singleNodeGoal}, got.perSecond}}
	}
	follower := func(of func(Cost) float64) float64 { return total(each(followers, of)) / float64(len(followers)) }
	rows := []measured{
		{Comparison{Table: "CPU per request in µs, leader", What: what, Mean: true, Goal: l.cpu}, leader.CPU},
		{Comparison{Table: "CPU per request in µs, follower", What: what, Mean: true}, follower(func(c Cost) float64 { return c.CPU })},
		{Comparison{Table: "Requests per second, three nodes", What: what, Higher: true, Goal: l.three}, got.perSecond},
	}
	if shape.Conns == 1 {
		const table = "Context switches per request"
		rows = append(rows,
			measured{Comparison{Table: table, What: what + ", leader", Goal: leaderSwitches, Absolute: true}, leader.Switches},
			measured{Comparison{Table: table, What: what + ", follower", Goal: followerSwitches, Absolute: true}, follower(func(c Cost) float64 { return c.Switches })})
	}
	return rows
}

// turnPlan is the length of a turn, and the commands that prepare it.
type turnPlan struct {
	duration time.Duration
	before   []iter.Seq[[]string]
}

func command(words ...string) iter.Seq[[]string] { return slices.Values([][]string{words}) }

// costOf activates a server and runs a load. The costs include the snapshot or rewrite that the
// load leaves running.
func (st *rotation) costOf(ctx context.Context, c contender, closed load.Closed, plan turnPlan) (got turnCost, err error) {
	if err := st.activate(ctx, c.Server); err != nil {
		return got, err
	}
	for _, commands := range plan.before {
		if err := feed(ctx, c, commands); err != nil {
			return got, err
		}
	}
	if got, err = chargeLoad(ctx, c.Server, closed, plan.duration); err != nil && ctx.Err() == nil {
		st.logf("  once more, %s: %v", c.column, err) // the leader may have changed
		got, err = chargeLoad(ctx, c.Server, closed, plan.duration)
	}
	if err == nil && slices.Contains(closed.Command, "LPUSH") { // the only load whose data keeps growing
		err = feed(ctx, c, command("DEL", "list"))
	}
	return got, err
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

func chargeLoad(ctx context.Context, s peers.Server, closed load.Closed, duration time.Duration) (got turnCost, err error) {
	pids, err := leaderFirst(ctx, s)
	if err != nil {
		return got, err
	}
	if closed.Addr, err = s.Addr(ctx); err != nil {
		return got, err
	}
	loop, err := closed.Connect(ctx)
	if err != nil {
		return got, err
	}
	defer loop.Close()
	out, err := loop.Run(ctx, duration/10) // warms up the connections
	if err != nil {
		return got, err
	}
	used, err := usedBy(pids, func() (err error) {
		if out, err = loop.Run(ctx, duration); err != nil {
			return err
		}
		return s.Settled(ctx)
	})
	if err != nil {
		return got, err
	}
	got.perSecond = out.PerSecond()
	for _, u := range used {
		requests := float64(out.Requests)
		got.costs = append(got.costs, Cost{CPU: microseconds(u.CPU+u.Children) / requests, Switches: float64(u.Switches) / requests})
	}
	return got, nil
}

// sortedSetGrowth compares ZADD on sorted sets of two sizes, back to back on each server.
func (st *rotation) sortedSetGrowth(ctx context.Context, all []contender) {
	const table = "ZADD at ten times the size, three nodes"
	able := slices.DeleteFunc(slices.Clone(all), func(c contender) bool { return c.setup != setup{} })
	sizes, keys := [2]int{st.Scale.Million / 10, st.Scale.Million}, [2]string{"zset:small", "zset:large"}
	st.interleave(ctx, table, able, func(c contender, round int) error {
		var rates [2]float64
		for _, i := range inTurn([]int{0, 1}, round) {
			plan := turnPlan{duration: st.duration}
			if round == 0 {
				plan.before = append(plan.before, (&dataset{each: scored("ZADD " + keys[i])}).commands(1, sizes[i]))
			}
			words := strings.Fields("ZADD " + keys[i] + " __rand_int__ m:__rand_int__")
			got, err := st.costOf(ctx, c, load.Closed{Command: words, Conns: 50, Pipeline: 16, Over: load.Keyspace{Keys: sizes[i]}}, plan)
			if err != nil {
				return err
			}
			rates[i] = got.perSecond
			st.res.record(Comparison{Table: table, What: fmt.Sprintf("per second with %d members", sizes[i]), Higher: true}, c.column, round, rates[i])
		}
		st.res.record(Comparison{Table: table, What: "share of the rate that remains", Higher: true}, c.column, round, rates[1]/rates[0])
		if round < st.turns-1 {
			return nil
		}
		return feed(ctx, c, command("DEL", keys[0], keys[1]))
	})
}
