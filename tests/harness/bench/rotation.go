//go:build linux

package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/raftkv/raftkv/tests/harness/bench/peers"
)

// rotation runs one system at a time. The others are paused with SIGSTOP, so their heartbeats and
// deferred work cannot disturb the measurement.
type rotation struct {
	*runner
	duration time.Duration // duration of one load
	servers  []peers.Server
	running  peers.Server // nil if all are paused
}

// A contender is a server with its column in the results, which tells RaftKV from the Baseline.
type contender struct {
	peers.Server
	column string
}

// A cluster is a system whose processes elect a leader.
type cluster interface {
	Size() int
	Leader(ctx context.Context) (int, error)
	Steady(ctx context.Context) error
}

// able returns the contenders to which a shape applies.
func able(all []contender, to shape) []contender {
	return slices.DeleteFunc(slices.Clone(all), func(c contender) bool { return !to.appliesTo(c.column) })
}

// addContenders starts systems with Scale.Keys keys each, and returns those that came up.
func (st *rotation) addContenders(ctx context.Context, systems []string, opts startOptions) (all []contender) {
	over := st.Scale.keyspace(loneSET)
	for _, system := range systems {
		s, err := st.add(ctx, system, opts)
		if err == nil && s != nil {
			if err = fill(ctx, s, over); err == nil {
				_, err = loneSET.run(ctx, s, over, 0) // one SET, whose WAIT lets replicas catch up
			}
		}
		if err != nil {
			st.abandon()
			st.noteFailed(ctx, system, err)
		} else if s != nil {
			all = append(all, contender{s, system})
		}
	}
	return all
}

// add starts a system as the running one. It returns nil if the system is skipped.
func (st *rotation) add(ctx context.Context, name string, more startOptions) (peers.Server, error) {
	if err := st.suspend(ctx); err != nil {
		return nil, err
	}
	s, err := st.start(ctx, name, more)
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
	if c, ok := s.(cluster); ok {
		return c.Steady(ctx)
	}
	return nil
}

// interleave gives each contender a turn in each round, then logs and saves the new rows. A
// contender whose turn fails is left out of the remaining rounds.
func (st *rotation) interleave(ctx context.Context, what string, all []contender, turn func(c contender, round int) error) {
	first, failed := len(st.res.Comparisons), map[contender]bool{}
	for round := range st.turns {
		for _, c := range inTurn(all, round) {
			if failed[c] || ctx.Err() != nil {
				continue
			}
			if err := turn(c, round); err != nil {
				failed[c] = true
				st.abandon()
				st.noteFailed(ctx, fmt.Sprintf("%s, %s, round %d", c.column, what, round+1), err)
			}
		}
	}
	for _, c := range st.res.Comparisons[first:] {
		st.logf("  %s", c.progress())
	}
	st.save()
}

// turn activates a contender and calls measure. It retries once, because the leader may have changed.
func (st *rotation) turn(ctx context.Context, c contender, measure func() error) error {
	if err := st.activate(ctx, c.Server); err != nil {
		return err
	}
	err := measure()
	if err != nil && ctx.Err() == nil {
		st.logf("  once more, %s: %v", c.column, err)
		err = measure()
	}
	return err
}

// leaderFirst returns a system's PIDs, starting with the process that clients connect to.
func leaderFirst(ctx context.Context, s peers.Server) ([]int, error) {
	pids := s.PIDs()
	c, ok := s.(cluster)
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
