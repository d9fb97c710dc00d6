//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/load"
	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// rotation runs one system at a time. The others are paused with SIGSTOP, so their heartbeats and
// deferred work cannot disturb the measurement.
type rotation struct {
	*runner
	duration time.Duration // duration of one load
	servers  []peers.Server
	running  peers.Server // nil if all are paused
	// backwards is the direction of the next round.
	backwards bool
}

// add starts a system and stores the given number of keys. It returns nil if the system is skipped.
func (st *rotation) add(ctx context.Context, name string, more startOptions, keys int) (peers.Server, error) {
	s, err := st.addEmpty(ctx, name, more)
	if err != nil || s == nil {
		return nil, err
	}
	if err := fill(ctx, s, load.Keyspace{Keys: keys, Size: defaultValueSize}); err != nil {
		return nil, err
	}
	_, err = st.load(ctx, s, st.Scale.shape(loneSET), 0) // one SET, whose WAIT lets replicas catch up
	return s, err
}

// addEmpty is like add, but stores nothing.
func (st *rotation) addEmpty(ctx context.Context, name string, more startOptions) (peers.Server, error) {
	if err := st.suspend(ctx); err != nil {
		return nil, err
	}
	s, err := st.startWith(ctx, name, more)
	if err != nil || s == nil {
		return nil, err
	}
	st.servers, st.running = append(st.servers, s), s
	return s, nil
}

// close stops all systems.
func (st *rotation) close() {
	if err := st.discard(st.servers...); err != nil {
		st.logf("%v", err)
	}
	st.servers, st.running = nil, nil
}

// suspend pauses the running system once its persistence work is done.
func (st *rotation) suspend(ctx context.Context) error {
	if st.running == nil {
		return nil
	}
	defer st.abandon()
	return st.running.Settled(ctx)
}

// abandon pauses the running system immediately, so a broken system cannot fail the next turn.
func (st *rotation) abandon() {
	if st.running != nil {
		st.running.SignalAll(syscall.SIGSTOP)
		st.running = nil
	}
}

// activate makes s the only running system and waits until it serves. A resumed cluster may hold an
// election first.
func (st *rotation) activate(ctx context.Context, s peers.Server) error {
	if st.running == s {
		return s.Settled(ctx)
	}
	if err := st.suspend(ctx); err != nil {
		return err
	}
	s.SignalAll(syscall.SIGCONT)
	st.running = s
	if c, ok := s.(*peers.Raft); ok {
		return c.Steady(ctx)
	}
	return nil
}

// compare measures a shape on every system it applies to. Rounds alternate direction to cancel
// drift in the machine's speed.
func (st *rotation) compare(ctx context.Context, shape Shape, rounds int) ([]ShapeResult, error) {
	able := slices.DeleteFunc(slices.Clone(st.servers), func(s peers.Server) bool { return !shape.appliesTo(s.Name()) })
	results := make([]ShapeResult, len(able))
	for range rounds {
		for i := range able {
			if st.backwards {
				i = len(able) - 1 - i
			}
			round, err := st.turn(ctx, able[i], shape)
			if err != nil {
				return nil, err
			}
			results[i] = ShapeResult{Shape: shape, System: able[i].Name(), Rounds: append(results[i].Rounds, round)}
		}
		st.backwards = !st.backwards
	}
	return results, nil
}

// turn activates a system and measures one round.
func (st *rotation) turn(ctx context.Context, s peers.Server, shape Shape) (round Round, err error) {
	if err = st.activate(ctx, s); err == nil {
		round, err = st.measureWithCosts(ctx, s, shape)
	}
	if err != nil && ctx.Err() == nil {
		st.logf("  once more, %s %s: %v", s.Name(), shape.Name, err) // the leader may have changed
		round, err = st.measureWithCosts(ctx, s, shape)
	}
	if err != nil {
		return round, fmt.Errorf("%s, %s: %w", s.Name(), shape.Name, err)
	}
	return round, nil
}

// measureWithCosts warms up a system, measures one round and records each process's usage.
func (st *rotation) measureWithCosts(ctx context.Context, s peers.Server, shape Shape) (round Round, err error) {
	pids, err := st.warm(ctx, s, shape)
	if err != nil {
		return round, err
	}
	var out *load.Outcome
	used, err := usedBy(pids, func() (err error) {
		out, err = st.load(ctx, s, shape, st.duration)
		return err
	})
	if err != nil {
		return round, err
	}
	round = roundOf(out)
	requests := float64(out.Requests)
	for _, u := range used {
		round.CPU += u.CPU.Seconds() / requests * 100_000
		round.Written += float64(u.Written) / requests
		round.Costs = append(round.Costs, Cost{
			CPU: microseconds(u.CPU) / requests, User: microseconds(u.User()) / requests, Switches: float64(u.Switches) / requests,
		})
	}
	return round, nil
}

// warm runs a load for a moment, and returns the system's processes, leader first.
func (st *rotation) warm(ctx context.Context, s peers.Server, shape Shape) ([]int, error) {
	if _, err := st.load(ctx, s, shape, st.duration/10); err != nil {
		return nil, err
	}
	return leaderFirst(ctx, s)
}

// leaderFirst returns a system's PIDs, starting with the process that clients connect to.
func leaderFirst(ctx context.Context, s peers.Server) ([]int, error) {
	pids := s.PIDs()
	c, ok := s.(peers.Cluster)
	if !ok {
		return pids, nil
	}
	if len(pids) != c.Size() {
		return nil, errors.New("a node has exited")
	}
	leader, err := c.Leader(ctx)
	return slices.Concat(pids[leader:], pids[:leader]), err
}

// usedBy returns each process's resource usage while during runs.
func usedBy(pids []int, during func() error) (used []peers.Usage, err error) {
	used = make([]peers.Usage, len(pids))
	look := func() error {
		for i := range pids {
			now, err := peers.UsageOf(pids[i : i+1])
			if err != nil {
				return err
			}
			used[i] = now.Since(used[i])
		}
		return nil
	}
	if err := look(); err != nil {
		return nil, err
	}
	if err := during(); err != nil {
		return nil, err
	}
	return used, look()
}

// pause sleeps for the duration or until ctx is done.
func pause(ctx context.Context, duration time.Duration) error {
	select {
	case <-time.After(duration):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
