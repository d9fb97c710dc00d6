//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
	"github.com/raftkv/raftkv/tests/harness/bench/stages"
)

// The goals for the slowest serial stage, as ratios to Redis's main thread.
const serialWriteGoal, serialReadGoal = 0.333, 0.1

// serialTurn is one load of the part "serial", on one system.
type serialTurn struct {
	*rotation
	contender
	shape shape
	round int
	pids  []int // the leader first
	loop  *load.Loop
}

// serial measures the work that more cores cannot speed up.
func (r *runner) serial(ctx context.Context) error {
	perf, err := peers.Find("perf")
	if err != nil {
		r.noteSkipped("serial: %v", err)
		return nil
	}
	st := &rotation{runner: r, duration: r.Scale.Turn}
	defer st.close()
	all := st.addContenders(ctx, append(r.builds(), peers.Redis8), startOptions{})
	for _, l := range requestLoads {
		st.interleave(ctx, l.String(), all, func(c contender, round int) error {
			return st.turn(ctx, c, func() error {
				t := serialTurn{rotation: st, contender: c, shape: l.shape, round: round}
				return t.run(ctx, perf)
			})
		})
	}
	return ctx.Err()
}

func (t *serialTurn) run(ctx context.Context, perf string) error {
	closed, err := t.prepare(ctx, t.Server, t.shape, t.round)
	if err != nil {
		return err
	}
	if t.pids, t.loop, err = warmUp(ctx, t.Server, closed, t.duration); err != nil {
		return err
	}
	defer t.loop.Close()
	if t.column == peers.Redis8 {
		return t.mainThread(ctx)
	}
	path, err := t.stages(ctx, perf)
	if err != nil || t.shape.command != "SET" && t.shape.command != "GET" {
		return err
	}
	return t.checkModel(ctx, path)
}

// recordSerial records the slowest stage and the sum of the stages that wait for each other, in µs per request.
func (t *serialTurn) recordSerial(slowest, path float64) {
	row := Comparison{Table: "Serial work per request in µs, the slowest stage", What: t.shape.String(), Goal: serialWriteGoal, Versus: peers.Redis8}
	if t.shape.command == "GET" {
		row.Goal = serialReadGoal
	}
	t.res.record(row, t.column, t.round, slowest)
	t.res.record(Comparison{Table: "Serial work per request in µs, the critical path", What: t.shape.String()}, t.column, t.round, path)
}

// mainThread measures Redis, which has one serial stage.
func (t *serialTurn) mainThread(ctx context.Context) error {
	before, err := peers.MainThreadCPU(t.pids[0])
	if err != nil {
		return err
	}
	out, err := t.loop.Run(ctx, t.duration)
	if err != nil {
		return err
	}
	after, err := peers.MainThreadCPU(t.pids[0])
	cost := microseconds(after-before) / float64(out.Requests)
	t.recordSerial(cost, cost)
	return err
}

// stages measures the leader's stages, and returns the critical path in µs per request. Nearby nodes keep one entry
// in flight, so a write's stages wait for each other, except that the log writer overlaps with replication.
func (t *serialTurn) stages(ctx context.Context, perf string) (path float64, err error) {
	var out *load.Outcome
	times, err := stages.Sampler{Perf: perf, File: filepath.Join(t.Work, "perf.data")}.Measure(ctx, t.pids[0], func() (err error) {
		out, err = t.loop.Run(ctx, t.duration)
		return err
	})
	if err != nil {
		return 0, err
	}
	var slowest, overlapping float64
	for i, stage := range stages.All {
		if stage.Reads != (t.shape.command == "GET") {
			continue
		}
		cost := max(microseconds(times[i])/float64(out.Requests), negligible)
		if stage.PerFollower {
			cost /= float64(len(t.pids) - 1)
		}
		if slowest = max(slowest, cost); stage.Overlaps {
			overlapping = max(overlapping, cost)
		} else {
			path += cost
		}
		row := Comparison{Table: "Serial work per request in µs, each stage", What: t.shape.String() + ": " + stage.Name, Absolute: true}
		t.res.record(row, t.column, t.round, cost)
	}
	t.recordSerial(slowest, path+overlapping)
	return path + overlapping, nil
}

// checkModel compares the throughput on one and on two cores with a model: a request takes its critical path, or the
// CPU time of all processes divided by the cores if that is longer.
func (t *serialTurn) checkModel(ctx context.Context, path float64) error {
	pids := append(slices.Clone(t.pids), os.Getpid()) // the clients share the cores
	before, err := peers.UsageOf(pids)
	if err != nil {
		return err
	}
	out, err := t.loop.Run(ctx, t.duration)
	if err != nil {
		return err
	}
	after, err := peers.UsageOf(pids)
	cpu := microseconds(after.Since(before).CPU) / float64(out.Requests)
	for cores := 1; cores <= 2 && err == nil; cores++ {
		if out, err = t.runOnCores(ctx, pids, cores); err == nil {
			measured := microseconds(out.Elapsed) / float64(out.Requests)
			row := Comparison{Table: "Serial work: measured throughput relative to the model", What: fmt.Sprintf("%s; cores: %d", t.shape, cores), Absolute: true}
			t.res.record(row, t.column, t.round, max(path, cpu/float64(cores))/measured)
		}
	}
	return err
}

func (t *serialTurn) runOnCores(ctx context.Context, pids []int, cores int) (*load.Outcome, error) {
	release, err := peers.Confine(pids, cores)
	if err != nil {
		return nil, err
	}
	out, err := t.loop.Run(ctx, t.duration)
	return out, errors.Join(err, release())
}
