//go:build linux

package bench

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// overwrites measures the resident memory of a system's largest process while random keys are
// overwritten at full speed, and after a restart.
func (r *runner) overwrites(ctx context.Context) error {
	const goal = 1.3
	over := load.Keyspace{Keys: r.Scale.Million, Size: 200}
	table := fmt.Sprintf("Resident memory in MiB, with %d values of %d B", over.Keys, over.Size)
	return r.withEach(ctx, append(r.builds(), peers.RedisAlways), startOptions{}, func(system string, s peers.Server) error {
		seen, err := r.overwrite(ctx, s, over)
		if err != nil {
			return err
		}
		late := seen[len(seen)/2:]
		r.record(Comparison{Table: table, What: "constantly overwritten, median", Goal: goal}, system, 0, Median(late)/(1<<20))
		r.record(Comparison{Table: table, What: "constantly overwritten, peak"}, system, 0, slices.Max(late)/(1<<20))
		if _, err := coldStart(ctx, s); err != nil {
			return err
		}
		if err := r.settle(ctx, s); err != nil {
			return err
		}
		bytes, err := largest(s)
		r.record(Comparison{Table: table, What: "after a restart", Goal: goal}, system, 0, float64(bytes)/(1<<20))
		return err
	})
}

// overwrite runs the load in steps, and returns the memory in bytes after each.
func (r *runner) overwrite(ctx context.Context, s peers.Server, over load.Keyspace) (seen []float64, err error) {
	if err := fill(ctx, s, over); err != nil {
		return nil, err
	}
	for elapsed := time.Duration(0); elapsed < r.Scale.Steady; {
		out, err := pipelinedSETs.run(ctx, s, over, r.Scale.Steady/100)
		if err != nil {
			return nil, err
		}
		bytes, err := largest(s)
		if err != nil {
			return nil, err
		}
		elapsed, seen = elapsed+out.Elapsed, append(seen, float64(bytes))
	}
	return seen, nil
}

// settle waits for a system to finish writing its files, then allows a few seconds for it to
// release memory.
func (r *runner) settle(ctx context.Context, s peers.Server) error {
	if err := pause(ctx, r.Scale.Settle); err != nil {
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
