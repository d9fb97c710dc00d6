//go:build linux

package bench

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// failoverTimeout is the longest allowed time without an acknowledged write.
const failoverTimeout = 30 * time.Second

// kill repeatedly kills the leader, each time after the previous leader has rejoined and caught up.
func (r *runner) kill(ctx context.Context) error {
	row := Comparison{Table: "Failover in ms", What: "kill -9 of the leader to the next write", Goal: 1000, Absolute: true}
	return r.withEach(ctx, r.builds(), startOptions{}, func(system string, s peers.Server) error {
		for round := range r.Scale.Kills {
			took, err := killLeader(ctx, s.(*peers.Raft))
			if err != nil {
				return err
			}
			r.record(row, system, round, load.Milliseconds(took))
		}
		return nil
	})
}

// killLeader returns the time from the signal to the first write that another node acknowledges.
func killLeader(ctx context.Context, c *peers.Raft) (time.Duration, error) {
	leader, err := c.Leader(ctx)
	if err != nil {
		return 0, err
	}
	watch, stop := context.WithTimeout(ctx, failoverTimeout)
	defer stop()
	acks := load.Watch(watch, c.Addrs()...)
	if _, err := acks.First(watch, func(load.Ack) bool { return true }); err != nil {
		return 0, err
	}
	killed := time.Now()
	exited := c.Signal(leader, syscall.SIGKILL)
	next, err := acks.First(watch, func(a load.Ack) bool { return a.Node != leader })
	if err != nil {
		return 0, fmt.Errorf("no write for %s: %w", failoverTimeout, err)
	}
	if err := pause(ctx, 500*time.Millisecond); err != nil { // writes give the old leader something to catch up on
		return 0, err
	}
	stop()
	acks.Done()
	if exited != nil {
		<-exited
	}
	return next.At.Sub(killed), c.Restart(ctx, leader)
}
