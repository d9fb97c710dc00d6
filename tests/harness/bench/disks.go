//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// Disk holds the results of the main loads with Delay added to each fsync.
type Disk struct {
	Delay  time.Duration `json:"delay_ns"`
	Shapes []ShapeResult `json:"shapes"`
}

// Description describes the disk for reports.
func (d *Disk) Description() string {
	if d.Delay == 0 {
		return "the disk as it is"
	}
	return fmt.Sprintf("%g ms added to each fsync", microseconds(d.Delay)/1000)
}

// onDisk returns a system's result for a shape with this delay, or nil.
func (r *Results) onDisk(delay time.Duration, shape, system string) *ShapeResult {
	for _, d := range r.Disks {
		if d.Delay == delay {
			return Find(d.Shapes, shape, system)
		}
	}
	return nil
}

// Cost is the per-request resource usage of one process. Times are in microseconds.
type Cost struct {
	CPU      float64 `json:"cpu_us"`
	User     float64 `json:"user_us"` // the part of CPU in user mode
	Switches float64 `json:"switches"`
}

// Costs returns each process's median cost over the rounds, leader first.
func (r *ShapeResult) Costs() (costs []Cost) {
	if r == nil || len(r.Rounds) == 0 {
		return nil
	}
	for i := range r.Rounds[0].Costs {
		costs = append(costs, Cost{
			CPU:      r.Median(func(r Round) float64 { return r.Costs[i].CPU }),
			User:     r.Median(func(r Round) float64 { return r.Costs[i].User }),
			Switches: r.Median(func(r Round) float64 { return r.Costs[i].Switches }),
		})
	}
	return costs
}

// DiskSystems lists the systems of the "disks" part in measurement order. The two that have goals
// run closest to RaftKV.
var DiskSystems = []string{peers.RaftKV, peers.RedisAlways, peers.RedisWait, peers.Valkey, peers.Etcd}

// maxDelay caps the added fsync latency. No realistic database disk is slower.
const maxDelay = 50 * time.Millisecond

// disks measures the main loads with each delay.
func (r *runner) disks(ctx context.Context) error {
	delays := r.Delays
	if len(delays) == 0 {
		delays = []time.Duration{0}
	}
	for _, delay := range delays {
		d := Disk{Delay: delay}
		r.logf("  %s", d.Description())
		err := r.disk(ctx, &d)
		if len(d.Shapes) > 0 {
			r.res.Disks = append(r.res.Disks, d)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", d.Description(), err)
		}
	}
	return nil
}

func (r *runner) disk(ctx context.Context, d *Disk) error {
	st := &rotation{runner: r, duration: r.Scale.Turn}
	defer st.close()
	for _, name := range DiskSystems {
		s, err := st.add(ctx, name, startOptions{delay: d.Delay}, r.Scale.Keys)
		if err == nil && s != nil && d.Delay > 0 {
			err = r.verifyDelay(ctx, s, d.Delay)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	for _, l := range mainLoads {
		results, err := st.compare(ctx, r.Scale.shape(l.shape), r.turns)
		if err != nil {
			return err
		}
		if len(r.res.Disks) == 0 { // costs are reported for the first disk only
			st.calls(ctx, results)
		}
		d.Shapes = append(d.Shapes, results...)
		r.logf("  %-17s %s", l.shape, summary(results))
	}
	return nil
}

// shape returns the shape with the given name.
func (s *Scale) shape(name string) Shape {
	all := s.shapes()
	return all[slices.IndexFunc(all, func(shape Shape) bool { return shape.Name == name })]
}

// verifyDelay checks that the delay is in effect: no SET may complete faster.
func (r *runner) verifyDelay(ctx context.Context, s peers.Server, delay time.Duration) error {
	out, err := r.load(ctx, s, r.Scale.shape(loneSET), r.Scale.Turn/2)
	if err != nil {
		return err
	}
	quickest := out.Latency.Quantile(0)
	if quickest < delay {
		return fmt.Errorf("the delay has not taken effect: a SET took only %s", quickest)
	}
	r.logf("  %s: the quickest of %d SETs took %.0f µs", s.Name(), out.Requests, microseconds(quickest))
	return nil
}

// calls counts the system calls of RaftKV and Redis. It uses separate short runs, because counting
// slows every system call on the machine.
func (st *rotation) calls(ctx context.Context, results []ShapeResult) {
	for _, s := range st.servers {
		result := Find(results, results[0].Shape.Name, s.Name())
		if st.noPerf || s.Name() != peers.RaftKV && s.Name() != peers.RedisAlways {
			continue
		}
		err := st.callsOf(ctx, s, result)
		if st.noPerf = errors.Is(err, peers.ErrNoPerf); st.noPerf {
			st.noteSkipped("system calls: %v", err)
		} else if err != nil {
			st.noteSkipped("system calls of %s, %s: %v", s.Name(), result.Shape.Name, err)
		}
	}
}

func (st *rotation) callsOf(ctx context.Context, s peers.Server, result *ShapeResult) error {
	if err := st.activate(ctx, s); err != nil {
		return err
	}
	pids, err := st.warm(ctx, s, result.Shape)
	if err != nil {
		return err
	}
	var out *load.Outcome
	counts, err := peers.CountCalls(ctx, pids, func() (err error) {
		out, err = st.load(ctx, s, result.Shape, st.duration/2)
		return err
	})
	if err == nil {
		result.Calls = each(counts, func(count int64) float64 { return float64(count) / float64(out.Requests) })
	}
	return err
}
