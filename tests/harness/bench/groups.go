//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/raftkv/raftkv/resp"
	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// limitedDiskRate is low enough that twelve nodes do not saturate two cores, in bytes per second.
const limitedDiskRate = 2e6

var groupCounts = []int{1, 2, 4}

// Scaling is one figure for several numbers of groups.
type Scaling struct {
	What   string            `json:"what"`
	Goal   string            `json:"goal"`
	Rounds map[int][]float64 `json:"rounds"` // by number of groups
}

// Ratio returns the median of the rounds' ratios to one group. ok is false if there is none.
func (s *Scaling) Ratio(groups int) (ratio float64, ok bool) {
	var ratios []float64
	for i := range min(len(s.Rounds[1]), len(s.Rounds[groups])) {
		ratios = append(ratios, s.Rounds[groups][i]/s.Rounds[1][i])
	}
	return Median(ratios), len(ratios) > 0
}

// groups measures how a sharded cluster scales.
func (r *runner) groups(ctx context.Context) error {
	for _, measure := range []func(context.Context, *runner) error{groupsCPU, groupsDisks, groupsMemory} {
		if err := measure(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// groupsCPU compares the leaders' CPU time per request in interleaved rounds. Each round loads the next
// group of each cluster. Loading all at once would measure the contention for this machine's cores.
func groupsCPU(ctx context.Context, r *runner) error {
	var clusters []*sharded
	for _, count := range groupCounts {
		c := &sharded{r: r}
		defer c.close()
		if err := c.growTo(ctx, count); err != nil {
			return err
		}
		clusters = append(clusters, c)
	}
	over := load.Keyspace{Keys: r.Scale.Keys / 10, Size: defaultValueSize}
	for _, c := range clusters {
		if _, err := c.loadAll(ctx, load.Closed{Conns: 50, Pipeline: 16, Over: over}, r.Scale.Long); err != nil { // stores the keys
			return err
		}
	}
	for reads, command := range []string{"SET", "GET"} {
		for _, pipeline := range []int{1, 16} {
			l := load.Closed{Conns: 50, Pipeline: pipeline, Reads: float64(reads), Over: over}
			what := fmt.Sprintf("leader's CPU per %s, c=50 P=%d, µs", command, pipeline)
			r.logf("  %s", what)
			for round := range 2 * r.turns {
				for _, c := range inTurn(clusters, round) {
					micros, err := c.cpuPerRequest(ctx, round%len(c.groups), l)
					if err != nil {
						return err
					}
					c.record(what, "≤ 1.1×", micros)
				}
			}
		}
	}
	return nil
}

// groupsDisks measures write throughput when the disks are the bottleneck.
func groupsDisks(ctx context.Context, r *runner) error {
	if r.Slow == "" {
		r.noteSkipped("groups on limited disks: no RaftKV that was built with the tag slowdisk")
		return nil
	}
	c := &sharded{r: r, diskRate: limitedDiskRate}
	defer c.close()
	what := fmt.Sprintf("SETs of 1 KB per second, disks of %.0f MB/s", limitedDiskRate/1e6)
	r.logf("  %s", what)
	for _, count := range groupCounts {
		if err := c.growTo(ctx, count); err != nil {
			return err
		}
		for range min(r.turns, defaultRounds) {
			rate, err := c.loadAll(ctx, load.Closed{Conns: 50, Pipeline: 1, Over: load.Keyspace{Keys: 500, Size: 1000}}, r.Scale.Long)
			if err != nil {
				return err
			}
			c.record(what, "≥ 3.6× at 4", rate)
		}
	}
	return nil
}

// groupsMemory loads one group, and measures the largest node as the cluster grows.
func groupsMemory(ctx context.Context, r *runner) error {
	c := &sharded{r: r}
	defer c.close()
	if err := c.growTo(ctx, 1); err != nil {
		return err
	}
	over := load.Keyspace{Keys: r.Scale.Million, Size: 256}
	empty, err := largest(c.groups[0])
	if err = errors.Join(err, fill(ctx, c.groups[0], over)); err != nil {
		return err
	}
	for _, count := range groupCounts {
		r.logf("  memory, groups: %d", count)
		if err := c.growTo(ctx, count); err != nil {
			return err
		}
		data, resident, err := c.memory(ctx, over.Keys)
		if err != nil {
			return err
		}
		c.record(fmt.Sprintf("data per node, %d keys of %d B, MB", over.Keys, over.Size), "1/N", float64(data)/1e6)
		c.record(fmt.Sprintf("resident memory per node (%.0f when empty), MB", float64(empty)/1e6), "1/N", float64(resident)/1e6)
	}
	return nil
}

// sharded is a cluster of any number of groups.
type sharded struct {
	r        *runner
	diskRate int
	groups   []*peers.Raft // the home group first
}

func groupName(i int) string {
	if i == 0 {
		return "home"
	}
	return fmt.Sprint("g", i+1)
}

// growTo adds groups until there are count.
func (c *sharded) growTo(ctx context.Context, count int) error {
	for i := len(c.groups); i < count; i++ {
		opts := startOptions{diskRate: c.diskRate}
		if i > 0 {
			opts.flags = []string{"--group", groupName(i)}
		}
		s, err := c.r.startWith(ctx, peers.RaftKV, opts)
		if err != nil {
			return err
		}
		if c.groups = append(c.groups, s.(*peers.Raft)); i == 0 {
			continue
		}
		if err := c.groups[0].AddGroup(ctx, groupName(i), c.groups[i]); err != nil {
			return err
		}
	}
	return nil
}

func (c *sharded) close() {
	for _, g := range c.groups {
		if err := c.r.discard(g); err != nil {
			c.r.logf("%v", err)
		}
	}
}

// record adds a round's value for the current number of groups.
func (c *sharded) record(what, goal string, value float64) {
	res := c.r.res
	i := slices.IndexFunc(res.Scaling, func(s Scaling) bool { return s.What == what })
	if i < 0 {
		i, res.Scaling = len(res.Scaling), append(res.Scaling, Scaling{what, goal, map[int][]float64{}})
	}
	rounds := res.Scaling[i].Rounds
	rounds[len(c.groups)] = append(rounds[len(c.groups)], value)
}

var slotRange = regexp.MustCompile(`(\d+)-(\d+)`)

// connect directs a load at the ith group, with keys from all of that group's slots.
func (c *sharded) connect(ctx context.Context, i int, l load.Closed) (*load.Loop, error) {
	list, err := c.groups[0].Groups(ctx)
	at := slices.IndexFunc(list, func(g proc.Group) bool { return g.Name == groupName(i) && slotRange.MatchString(g.Ranges) })
	if at < 0 {
		return nil, errors.Join(err, fmt.Errorf("group %s has no slots", groupName(i)))
	}
	var owned [resp.Slots]bool
	for _, match := range slotRange.FindAllStringSubmatch(list[at].Ranges, -1) {
		first, _ := strconv.Atoi(match[1])
		last, _ := strconv.Atoi(match[2])
		for slot := first; slot <= last; slot++ {
			owned[slot] = true
		}
	}
	var key []byte
	for n := 0; len(l.Numbers) < l.Over.Keys; n++ {
		if key = load.AppendKey(key, n); owned[resp.Slot(key)] {
			l.Numbers = append(l.Numbers, int32(n))
		}
	}
	if l.Addr, err = c.groups[i].Addr(ctx); err != nil {
		return nil, err
	}
	return l.Connect(ctx)
}

// cpuPerRequest loads the ith group, and returns its leader's CPU time per request in microseconds.
func (c *sharded) cpuPerRequest(ctx context.Context, i int, l load.Closed) (float64, error) {
	pids, err := leaderFirst(ctx, c.groups[i])
	if err != nil {
		return 0, err
	}
	loop, err := c.connect(ctx, i, l)
	if err != nil {
		return 0, err
	}
	defer loop.Close()
	var out *load.Outcome
	used, err := usedBy(pids[:1], func() (err error) {
		out, err = loop.Run(ctx, c.r.Scale.Brief)
		return err
	})
	if err != nil {
		return 0, err
	}
	return used[0].CPU.Seconds() * 1e6 / float64(out.Requests), nil
}

// loadAll runs the same load on all groups at once, and returns the total requests per second.
func (c *sharded) loadAll(ctx context.Context, l load.Closed, duration time.Duration) (float64, error) {
	// A Loop keeps its processor while it waits for replies.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(runtime.GOMAXPROCS(0) + len(c.groups)))
	var loops []*load.Loop
	for i := range c.groups {
		loop, err := c.connect(ctx, i, l)
		if err != nil {
			return 0, err
		}
		defer loop.Close()
		loops = append(loops, loop)
	}
	requests, errs := make([]float64, len(loops)), make([]error, len(loops))
	var running sync.WaitGroup
	start := time.Now()
	for i, loop := range loops {
		running.Go(func() {
			out, err := loop.Run(ctx, duration)
			requests[i], errs[i] = float64(out.Requests), err
		})
	}
	running.Wait()
	return total(requests) / time.Since(start).Seconds(), errors.Join(errs...)
}

// memory waits until the cluster is idle, and returns the largest data size and resident size of any node.
func (c *sharded) memory(ctx context.Context, wantKeys int) (data, resident int64, err error) {
	if err := c.r.settle(ctx, c.groups[0]); err != nil {
		return 0, 0, err
	}
	if err := pause(ctx, min(c.r.Scale.Idle/2, 15*time.Second)); err != nil { // sources defragment, and then release memory
		return 0, 0, err
	}
	for _, g := range c.groups {
		if err := errors.Join(g.Settled(ctx), c.r.awaitIdle(ctx, g)); err != nil {
			return 0, 0, err
		}
		bytes, err := largest(g)
		if err != nil {
			return 0, 0, err
		}
		resident = max(resident, bytes)
	}
	list, err := c.groups[0].Groups(ctx)
	var keys int64
	for _, g := range list {
		data, keys = max(data, g.Bytes), keys+g.Keys
	}
	if err == nil && keys != int64(wantKeys) {
		err = fmt.Errorf("%d groups hold %d keys, want %d", len(list), keys, wantKeys)
	}
	return data, resident, err
}
