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

// Disk has the main loads on a disk that takes Delay longer for each fsync.
type Disk struct {
	Delay  time.Duration `json:"delay_ns"`
	Shapes []ShapeResult `json:"shapes"`
}

// Words names the disk.
func (d *Disk) Words() string {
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

// Cost is what one request costs one process. Times are in microseconds.
type Cost struct {
	CPU      float64 `json:"cpu_us"`
	User     float64 `json:"user_us"` // the part of CPU in user mode
	Switches float64 `json:"switches"`
}

// Costs are the medians over the rounds, for each process, the leader first.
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

// Rivals are the systems of the part "disks", in the order of their turns. The two that the goals
// name are nearest to RaftKV.
var Rivals = []string{peers.RaftKV, peers.RedisAlways, peers.RedisWait, peers.Valkey, peers.Etcd}

// maxDelay is the longest delay. No disk that people use for a database is slower.
const maxDelay = 50 * time.Millisecond

// disks measures the main loads with each delay.
func (r *runner) disks(ctx context.Context) error {
	delays := r.Delays
	if len(delays) == 0 {
		delays = []time.Duration{0}
	}
	for _, delay := range delays {
		d := Disk{Delay: delay}
		r.say("  %s", d.Words())
		err := r.disk(ctx, &d)
		if len(d.Shapes) > 0 {
			r.res.Disks = append(r.res.Disks, d)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", d.Words(), err)
		}
	}
	return nil
}

func (r *runner) disk(ctx context.Context, d *Disk) error {
	st := &stage{runner: r, long: r.Scale.Turn}
	defer st.close()
	for _, name := range Rivals {
		s, err := st.add(ctx, name, with{delay: d.Delay}, r.Scale.Keys)
		if err == nil && s != nil && d.Delay > 0 {
			err = r.slowed(ctx, s, d.Delay)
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
		if len(r.res.Disks) == 0 { // the manual shows the costs on the first disk
			st.calls(ctx, results)
		}
		d.Shapes = append(d.Shapes, results...)
		r.say("  %-17s %s", l.shape, summary(results))
	}
	return nil
}

// shape returns the one with this name.
func (s *Scale) shape(name string) Shape {
	all := s.shapes()
	return all[slices.IndexFunc(all, func(shape Shape) bool { return shape.Name == name })]
}

// slowed checks that a delay has taken effect: no SET can be quicker than it.
func (r *runner) slowed(ctx context.Context, s peers.Server, delay time.Duration) error {
	out, err := r.load(ctx, s, r.Scale.shape(loneSET), r.Scale.Turn/2)
	if err != nil {
		return err
	}
	quickest := out.Latency.Quantile(0)
	if quickest < delay {
		return fmt.Errorf("the delay has not taken effect: a SET took only %s", quickest)
	}
	r.say("  %s: the quickest of %d SETs took %.0f µs", s.Name(), out.Requests, microseconds(quickest))
	return nil
}

// calls counts the system calls of RaftKV and Redis in short runs of their own, because counting
// makes every call on the machine a little slower.
func (st *stage) calls(ctx context.Context, results []ShapeResult) {
	for _, s := range st.servers {
		result := Find(results, results[0].Shape.Name, s.Name())
		if st.noPerf || s.Name() != peers.RaftKV && s.Name() != peers.RedisAlways {
			continue
		}
		err := st.callsOf(ctx, s, result)
		if st.noPerf = errors.Is(err, peers.ErrNoPerf); st.noPerf {
			st.leaveOut("system calls: %v", err)
		} else if err != nil {
			st.leaveOut("system calls of %s, %s: %v", s.Name(), result.Shape.Name, err)
		}
	}
}

func (st *stage) callsOf(ctx context.Context, s peers.Server, result *ShapeResult) error {
	if err := st.call(ctx, s); err != nil {
		return err
	}
	pids, err := st.warm(ctx, s, result.Shape)
	if err != nil {
		return err
	}
	var out *load.Outcome
	counts, err := peers.CountCalls(ctx, pids, func() (err error) {
		out, err = st.load(ctx, s, result.Shape, st.long/2)
		return err
	})
	if err == nil {
		result.Calls = each(counts, func(count int64) float64 { return float64(count) / float64(out.Requests) })
	}
	return err
}
