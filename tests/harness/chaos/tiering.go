//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/raftkv/raftkv/tests/harness/chaos/workload"
	"github.com/raftkv/raftkv/tests/harness/hashtag"
	"github.com/raftkv/raftkv/tests/internal/ballast"
	"github.com/raftkv/raftkv/tests/internal/proc"
)

// tieringRun is the state of a run with Options.tiering.
type tieringRun struct {
	ballast ballast.Ballast
	use     proc.ColdUse
}

// startTiering writes and reads large values, and samples how much is cold, until stop is called. With several groups,
// the values are in a slot that moves.
func (r *run) startTiering() (stop func()) {
	if !r.opts.tiering {
		return func() {}
	}
	b := &r.tiered.ballast
	b.Prefix = "ballast:" + hashtag.For(0)
	s := workload.NewSession(r.rec, r.places[0], workload.Plain)
	defer s.Close()
	for !b.Full() {
		if err := proc.Poll(r.settle, func() error { return b.Step(s.Ask) }); err != nil {
			r.violate("writing the ballast: %v", err)
			break
		}
	}
	return background(r.runBallast, func(ctx context.Context) {
		for ; ctx.Err() == nil; wait(ctx, time.Second) {
			r.sampleColdUse(ctx)
		}
	})
}

func (r *run) runBallast(ctx context.Context) {
	const pace = 150 * time.Millisecond
	b, s := &r.tiered.ballast, workload.NewSession(r.rec, r.places[0], workload.Plain)
	defer s.Close()
	var readers []*workload.Session
	for _, p := range r.places[:r.opts.Nodes] {
		reader := workload.NewSession(r.rec, p, workload.Follower)
		defer reader.Close()
		readers = append(readers, reader)
	}
	for i := 0; ctx.Err() == nil; i++ {
		if err := errors.Join(b.Step(s.AskNoting), b.Sample(readers[i%len(readers)].AskNoting)); errors.Is(err, ballast.ErrWrong) {
			r.violate("%v", err)
			return
		}
		wait(ctx, pace)
	}
}

func (r *run) sampleColdUse(ctx context.Context) {
	for _, n := range r.fleet.Nodes {
		if n.Running() && !n.Paused() {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			info, _ := n.Do(ctx, "INFO", "memory") // a fault may have hit the node
			cancel()
			r.tiered.use.Add(info)
		}
	}
}

// checkBallast reads all large values through each node. It first repeats any step in doubt, which could arrive meanwhile.
func (r *run) checkBallast() {
	if !r.opts.tiering {
		return
	}
	b := &r.tiered.ballast
	err := proc.Poll(r.settle, func() error { return b.Step(r.ask) })
	for _, p := range r.places[:r.serving] {
		s := workload.NewSession(r.rec, p, workload.Follower)
		err = errors.Join(err, b.Check(func(args ...any) (reply any, err error) {
			err = proc.Poll(r.settle, func() (err error) {
				reply, err = s.Ask(args...)
				return err
			})
			return reply, err
		}))
		s.Close()
	}
	r.sampleColdUse(context.Background())
	if err = errors.Join(err, r.tiered.use.Check()); err != nil {
		r.violate("at the end: %v", err)
	}
}

func (r *run) tieringSummary() string {
	if !r.opts.tiering {
		return ""
	}
	return fmt.Sprintf("tiering: %d steps of large values; %s\n", r.tiered.ballast.Steps(), r.tiered.use)
}
