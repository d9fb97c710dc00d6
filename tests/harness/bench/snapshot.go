//go:build linux

package bench

import (
	"context"
	"fmt"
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
	able := []snapshotter{r.loaded.raftkv}
	if r.loaded.redis != nil {
		able = append(able, r.loaded.redis)
	}
	results := make([]SnapshotLoad, len(able))
	for i, s := range able {
		results[i] = SnapshotLoad{System: s.Name(), Keys: r.Scale.Million, Rate: r.Scale.Rate}
	}
	for range r.Rounds {
		for i, s := range able {
			if err := r.snapshotRound(ctx, s, &results[i]); err != nil {
				return err
			}
		}
	}
	for _, l := range results {
		r.logf("  %s: p99.9 of SETs %.2f ms, with a snapshot %.2f ms", l.System,
			Median(each(l.Without, p999)), Median(each(l.With, p999)))
	}
	r.res.Snapshots = results
	return nil
}

func p999(d Distribution) float64 { return d.P999 }

// span is a period of time.
type span struct{ from, to time.Time }

func (s span) contains(t time.Time) bool { return !t.Before(s.from) && t.Before(s.to) }

// snapshotRound writes for one window without a snapshot, then until snapshots have run for as
// long.
func (r *runner) snapshotRound(ctx context.Context, s snapshotter, result *SnapshotLoad) error {
	if err := r.awaitIdle(ctx, s); err != nil {
		return err
	}
	addr, err := s.Addr(ctx)
	if err != nil {
		return err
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
	without, with, err := r.snapshotSpans(ctx, s, ended)
	stop()
	<-ended
	if failed != nil {
		return failed
	}
	if err != nil {
		return err
	}
	for _, w := range with {
		result.Took = append(result.Took, w.to.Sub(w.from).Seconds())
	}
	result.Without = append(result.Without, distribution(samples, []span{without}))
	result.With = append(result.With, distribution(samples, with))
	return nil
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

// distribution summarizes the samples that were due within the spans.
func distribution(samples []load.Sample, spans []span) (d Distribution) {
	var latencies load.Latencies
	for _, sample := range samples {
		for _, s := range spans {
			if s.contains(sample.Due) {
				latencies = append(latencies, sample.Latency)
				break
			}
		}
	}
	at := func(q float64) float64 { return load.Milliseconds(latencies.Quantile(q)) }
	d = Distribution{Count: len(latencies), P50: at(0.5), P99: at(0.99), P999: at(0.999), Max: at(1)}
	for _, q := range Quantiles {
		d.Curve = append(d.Curve, at(q))
	}
	return d
}
