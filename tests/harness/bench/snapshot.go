//go:build linux

package bench

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// snapshotConns is the number of writer connections.
const snapshotConns = 50

// snapshotter is a server that can write a snapshot on request.
type snapshotter interface {
	peers.Server
	Snapshot(ctx context.Context) error
	// Snapshots returns a value that changes with each snapshot, including automatic ones.
	Snapshots(ctx context.Context) (string, error)
}

// snapshot measures write latency at a fixed rate, with and without a snapshot in progress. For
// Redis, the snapshot is an AOF rewrite.
func (r *runner) snapshot(ctx context.Context) error {
	table := fmt.Sprintf("p99.9 in ms of %d SETs per second, with %d keys", r.Scale.Rate, r.Scale.Million)
	return r.withLoaded(ctx, func(all []snapshotter) error {
		for round := range r.Rounds {
			for _, s := range all {
				without, with, err := r.snapshotRound(ctx, s)
				if err != nil {
					return err
				}
				r.record(Comparison{Table: table, What: "without a snapshot"}, s.Name(), round, without)
				r.record(Comparison{Table: table, What: "during a snapshot"}, s.Name(), round, with)
				r.record(Comparison{Table: table, What: "during, relative to without", Goal: 2, Absolute: true}, s.Name(), round, with/without)
			}
		}
		return nil
	})
}

// span is a period of time.
type span struct{ from, to time.Time }

func (s span) contains(t time.Time) bool { return !t.Before(s.from) && t.Before(s.to) }

// snapshotRound writes for one window without a snapshot, then until snapshots have run for as
// long. It returns the p99.9 of both, in milliseconds.
func (r *runner) snapshotRound(ctx context.Context, s snapshotter) (without, with float64, err error) {
	if err := r.awaitIdle(ctx, s); err != nil {
		return 0, 0, err
	}
	addr, err := s.Addr(ctx)
	if err != nil {
		return 0, 0, err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var (
		samples []load.Sample
		failed  error
		ended   = make(chan struct{})
	)
	go func() {
		defer close(ended)
		open := load.Open{Addr: addr, Conns: snapshotConns, Rate: r.Scale.Rate, Over: load.Keyspace{Keys: r.Scale.Million, Size: defaultValueSize}}
		samples, failed = open.Run(ctx)
	}()
	quiet, snapshots, err := r.snapshotSpans(ctx, s, ended)
	stop()
	<-ended
	if err = cmp.Or(failed, err); err != nil {
		return 0, 0, err
	}
	return p999(samples, []span{quiet}), p999(samples, snapshots), nil
}

// snapshotSpans waits for a snapshot-free window and then triggers snapshots. It excludes the
// load's warm-up.
func (r *runner) snapshotSpans(ctx context.Context, s snapshotter, ended <-chan struct{}) (without span, with []span, err error) {
	wait(ended, r.Scale.Window/4)
	if without, err = r.undisturbed(ctx, s, ended); err != nil {
		return without, nil, err
	}
	for sum := time.Duration(0); sum < r.Scale.Window; {
		one := span{from: time.Now()}
		if err := s.Snapshot(ctx); err != nil {
			return without, with, err
		}
		one.to = time.Now()
		with = append(with, one)
		sum += one.to.Sub(one.from)
	}
	return without, with, nil
}

// undisturbed waits for a window in which the server started no snapshot itself.
func (r *runner) undisturbed(ctx context.Context, s snapshotter, ended <-chan struct{}) (window span, err error) {
	const tries = 5
	for range tries {
		before, err := s.Snapshots(ctx)
		if err != nil {
			return window, err
		}
		window.from = time.Now()
		wait(ended, r.Scale.Window)
		window.to = time.Now()
		after, err := s.Snapshots(ctx)
		if err != nil || before == after {
			return window, err
		}
		r.logf("  %s wrote a snapshot by itself: that window does not count", s.Name())
	}
	return window, fmt.Errorf("%s never stops writing snapshots", s.Name())
}

// wait sleeps for the duration, or until the load stops early.
func wait(ended <-chan struct{}, duration time.Duration) {
	select {
	case <-time.After(duration):
	case <-ended:
	}
}

// p999 returns the 99.9th percentile of the samples that were due within the spans, in milliseconds.
func p999(samples []load.Sample, spans []span) float64 {
	var latencies load.Latencies
	for _, sample := range samples {
		if slices.ContainsFunc(spans, func(s span) bool { return s.contains(sample.Due) }) {
			latencies = append(latencies, sample.Latency)
		}
	}
	return load.Milliseconds(latencies.Quantile(0.999))
}
