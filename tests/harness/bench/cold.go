//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// withLoaded calls measure with RaftKV and Redis, which hold Scale.Million keys each.
func (r *runner) withLoaded(ctx context.Context, measure func([]snapshotter) error) (err error) {
	var all []snapshotter
	for _, system := range []string{peers.RaftKV, peers.RedisAlways} {
		s, startErr := r.start(ctx, system, startOptions{})
		if startErr != nil {
			return startErr
		}
		if s == nil {
			continue
		}
		defer func() { err = errors.Join(err, r.discard(s)) }()
		if err := fill(ctx, s, load.Keyspace{Keys: r.Scale.Million, Size: defaultValueSize}); err != nil {
			return fmt.Errorf("fill %s: %w", system, err)
		}
		if err := errors.Join(s.Settled(ctx), r.awaitIdle(ctx, s)); err != nil {
			return err
		}
		all = append(all, s.(snapshotter))
	}
	return measure(all)
}

// cold measures the restart of all processes after kill -9, first with the disks as the load
// left them, and then after a snapshot on every node.
func (r *runner) cold(ctx context.Context) error {
	return r.withLoaded(ctx, func(all []snapshotter) error {
		if err := r.coldStarts(ctx, all, "as the load left the disk"); err != nil {
			return err
		}
		for _, s := range all {
			if err := snapshotAll(ctx, s); err != nil {
				return err
			}
		}
		return r.coldStarts(ctx, all, "after a snapshot")
	})
}

// snapshotAll makes every process of a system write a snapshot.
func snapshotAll(ctx context.Context, s snapshotter) (err error) {
	raft, ok := s.(*peers.Raft)
	if !ok {
		return s.Snapshot(ctx)
	}
	for node := range raft.Size() {
		err = errors.Join(err, raft.SnapshotOf(ctx, node))
	}
	return err
}

func (r *runner) coldStarts(ctx context.Context, all []snapshotter, state string) error {
	row := Comparison{Table: fmt.Sprintf("Seconds from a cold start with %d keys to the first write", r.Scale.Million), What: state}
	for round := range r.Rounds {
		for _, s := range all {
			took, err := coldStart(ctx, s)
			if err != nil {
				return fmt.Errorf("cold start of %s: %w", s.Name(), err)
			}
			r.record(row, s.Name(), round, took.Seconds())
		}
	}
	return nil
}

// restartable is the view of RaftKV and Redis that a cold start needs.
type restartable interface {
	Addrs() []string
	KillAll()
	Launch(node int) error
}

// coldStartTimeout is the longest allowed time for a cold start.
const coldStartTimeout = 2 * time.Minute

// coldStart kills and restarts all processes, and returns the time until the first acknowledged SET.
// It returns once all processes have caught up.
func coldStart(ctx context.Context, s peers.Server) (time.Duration, error) {
	if err := s.Settled(ctx); err != nil { // an AOF rewrite child would outlive the server
		return 0, err
	}
	system := s.(restartable)
	system.KillAll()
	start := time.Now()
	for node := range system.Addrs() {
		if err := system.Launch(node); err != nil {
			return 0, err
		}
	}
	watch, cancel := context.WithTimeout(ctx, coldStartTimeout)
	acks := load.Watch(watch, system.Addrs()...)
	first, err := acks.First(watch, func(load.Ack) bool { return true })
	cancel()
	acks.Done()
	if raft, ok := s.(*peers.Raft); ok && err == nil {
		err = raft.AwaitHealthy(ctx)
	}
	return first.At.Sub(start), err
}
