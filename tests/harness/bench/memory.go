//go:build linux

package bench

import (
	"context"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// memory measures the memory of the processes. In a cluster, the largest node counts.
func (r *runner) memory(ctx context.Context) error {
	for _, s := range r.loaded.servers() {
		if err := r.settle(ctx, s); err != nil {
			return err
		}
		use := MemoryUse{System: s.Name(), Keys: r.Scale.Million}
		for _, pid := range s.PIDs() {
			m, err := peers.MemoryOf(pid)
			if err != nil {
				return err
			}
			if m.Resident > use.Resident {
				use.Empty, use.Resident, use.Anonymous, use.Peak = r.loaded.empty[pid], m.Resident, m.Anonymous, m.Peak
			}
		}
		r.res.Memory = append(r.res.Memory, use)
		r.logf("  %s: %.0f bytes a key", s.Name(), use.PerKey())
	}
	return nil
}

// cold measures the restart of all processes after kill -9, first with the disks as the load
// left them, and then after a snapshot on every node.
func (r *runner) cold(ctx context.Context) error {
	if err := r.coldStarts(ctx, "as the load left it"); err != nil {
		return err
	}
	for node := range r.loaded.raftkv.Size() {
		if err := r.loaded.raftkv.SnapshotOf(ctx, node); err != nil {
			return err
		}
	}
	if r.loaded.redis != nil {
		if err := r.loaded.redis.Snapshot(ctx); err != nil {
			return err
		}
	}
	return r.coldStarts(ctx, "after a snapshot")
}

func (r *runner) coldStarts(ctx context.Context, state string) error {
	raftkv := ColdStart{System: peers.RaftKV, State: state, Keys: r.Scale.Million}
	redis := ColdStart{System: peers.RedisAlways, State: state, Keys: r.Scale.Million}
	for range r.Rounds {
		took, err := coldStart(ctx, coldCluster(r.loaded.raftkv))
		if err != nil {
			return err
		}
		raftkv.Seconds = append(raftkv.Seconds, took)
		if err := r.loaded.raftkv.AwaitHealthy(ctx); err != nil {
			return err
		}
		if r.loaded.redis == nil {
			continue
		}
		if took, err = coldStart(ctx, coldRedis(r.loaded.redis)); err != nil {
			return err
		}
		redis.Seconds = append(redis.Seconds, took)
		if err := r.loaded.redis.Settled(ctx); err != nil {
			return err
		}
	}
	for _, c := range []ColdStart{raftkv, redis} {
		if len(c.Seconds) > 0 {
			r.res.Cold = append(r.res.Cold, c)
			r.logf("  %s, %s: %.2f s", c.System, state, Median(c.Seconds))
		}
	}
	return r.awaitIdle(ctx, r.loaded.servers()...)
}

// restartable is the view of a system that a cold start needs.
type restartable struct {
	killAll func()
	launch  func() error // all processes
	probers []load.Prober
}

func coldCluster(c *peers.Raft) restartable {
	cold := restartable{killAll: c.KillAll, launch: func() error {
		for node := range c.Size() {
			if err := c.Launch(node); err != nil {
				return err
			}
		}
		return nil
	}}
	for _, addr := range c.Addrs() {
		cold.probers = append(cold.probers, load.NewProbe(addr))
	}
	return cold
}

func coldRedis(s *peers.Redis) restartable {
	return restartable{s.KillAll, func() error { return s.Launch(0) }, []load.Prober{s.Probe()}}
}

// coldStartTimeout is the longest allowed time for a cold start.
const coldStartTimeout = 2 * time.Minute

// coldStart kills and restarts all processes and returns the seconds until the first acknowledged
// SET.
func coldStart(ctx context.Context, s restartable) (seconds float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, coldStartTimeout)
	defer cancel()
	s.killAll()
	start := time.Now()
	if err := s.launch(); err != nil {
		return 0, err
	}
	acks := load.Watch(ctx, s.probers)
	first, err := acks.First(ctx, func(load.Ack) bool { return true })
	cancel()
	acks.Done()
	for _, p := range s.probers {
		p.Close()
	}
	if err != nil {
		return 0, fmt.Errorf("cold start: %w", err)
	}
	return first.At.Sub(start).Seconds(), nil
}
