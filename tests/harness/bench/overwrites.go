//go:build linux

package bench

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// Overwritten is the resident memory, in bytes, of a system's largest process while random keys are
// overwritten at full speed.
type Overwritten struct {
	System    string  `json:"system"`
	Keys      int     `json:"keys"`
	Size      int     `json:"size"` // of a value
	PerSecond float64 `json:"per_second"`
	// Steady and Highest are the median and the maximum over the second half of the load.
	Steady    int64 `json:"steady"`
	Highest   int64 `json:"highest"`
	Restarted int64 `json:"restarted"` // idle, after killing and restarting all processes
}

// overwrites measures one system after the other.
func (r *runner) overwrites(ctx context.Context) error {
	for _, name := range oursAndRedis {
		s, err := r.start(ctx, name, false)
		if err != nil {
			return err
		}
		if s == nil {
			continue
		}
		o := Overwritten{System: name, Keys: r.Scale.Million, Size: 200}
		if err = r.overwrite(ctx, s, &o); err == nil {
			o.Restarted, err = r.restarted(ctx, s)
		}
		if err = errors.Join(err, r.discard(s)); err != nil {
			return err
		}
		r.res.Overwritten = append(r.res.Overwritten, o)
		r.logf("  %s: %d MB, at most %d, after a restart %d", name, o.Steady>>20, o.Highest>>20, o.Restarted>>20)
	}
	return nil
}

// overwrite runs the load in steps and samples memory after each.
func (r *runner) overwrite(ctx context.Context, s peers.Server, o *Overwritten) error {
	shape := Shape{Command: "SET", Conns: 50, Pipeline: 16, Keys: o.Keys, Size: o.Size}
	if err := fill(ctx, s, shape.keyspace()); err != nil {
		return err
	}
	var sum load.Outcome
	var seen []int64
	for sum.Elapsed < r.Scale.Steady {
		out, err := r.load(ctx, s, shape, r.Scale.Steady/100)
		if err != nil {
			return err
		}
		bytes, err := largest(s)
		if err != nil {
			return err
		}
		sum.Requests, sum.Elapsed, seen = sum.Requests+out.Requests, sum.Elapsed+out.Elapsed, append(seen, bytes)
	}
	late := slices.Sorted(slices.Values(seen[len(seen)/2:]))
	o.PerSecond, o.Steady, o.Highest = sum.PerSecond(), late[len(late)/2], late[len(late)-1]
	return nil
}

// restarted kills and restarts all processes and returns the idle memory of the largest.
func (r *runner) restarted(ctx context.Context, s peers.Server) (bytes int64, err error) {
	switch s := s.(type) {
	case *peers.Raft:
		if _, err = coldStart(ctx, coldCluster(s)); err == nil {
			err = s.AwaitHealthy(ctx)
		}
	case *peers.Redis:
		if err = s.Settled(ctx); err == nil { // an AOF rewrite child would outlive the server
			_, err = coldStart(ctx, coldRedis(s))
		}
	}
	if err == nil {
		err = r.settle(ctx, s)
	}
	if err != nil {
		return 0, err
	}
	return largest(s)
}

// settle waits for a system to finish writing its files, then allows a few seconds for it to
// release memory.
func (r *runner) settle(ctx context.Context, s peers.Server) error {
	if err := pause(ctx, min(r.Scale.Idle/10, 5*time.Second)); err != nil {
		return err
	}
	if err := s.Settled(ctx); err != nil {
		return err
	}
	return r.awaitIdle(ctx, s)
}

// largest returns the resident memory of a system's largest process.
func largest(s peers.Server) (bytes int64, err error) {
	for _, pid := range s.PIDs() {
		m, err := peers.MemoryOf(pid)
		if err != nil {
			return 0, err
		}
		bytes = max(bytes, m.Resident)
	}
	return bytes, nil
}
