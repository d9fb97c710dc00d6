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

// groups measures how write throughput grows with the number of groups when the disks are the bottleneck.
func (r *runner) groups(ctx context.Context) error {
	if r.Slow == "" {
		r.noteSkipped("groups: no RaftKV that was built with the tag slowdisk")
		return nil
	}
	c := &sharded{r: r}
	defer c.close()
	table := fmt.Sprintf("SETs of 1 KB per second, with disks of %.0f MB/s", limitedDiskRate/1e6)
	var unsharded []float64 // by round
	for _, count := range groupCounts {
		if err := c.growTo(ctx, count); err != nil {
			return err
		}
		for round := range r.Rounds {
			rate, err := c.loadAll(ctx, load.Closed{Conns: 50, Pipeline: 1, Over: load.Keyspace{Keys: 500, Size: 1000}}, r.Scale.Long)
			if err != nil {
				return err
			}
			row := Comparison{Table: table, What: fmt.Sprint("groups: ", count), Higher: true, Absolute: true}
			if r.record(row, peers.RaftKV, round, rate); count == 1 {
				unsharded = append(unsharded, rate)
				continue
			}
			row.What, row.Goal = row.What+", relative to one", 0.9*float64(count)
			r.record(row, peers.RaftKV, round, rate/unsharded[round])
		}
	}
	return nil
}

// sharded is a cluster of any number of groups, whose disks are limited.
type sharded struct {
	r      *runner
	groups []*peers.Raft // the home group first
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
		opts := startOptions{diskRate: limitedDiskRate}
		if i > 0 {
			opts.flags = []string{"--group", groupName(i)}
		}
		s, err := c.r.start(ctx, peers.RaftKV, opts)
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
